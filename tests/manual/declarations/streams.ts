import type * as pul from "@pulsing/core";

export declare const model: pul.ActorProxy<{ reply(prompt: string): AsyncGenerator<string> }>;
export declare const prompt: string;
export declare const report: pul.ActorProxy<{ bytes(): AsyncGenerator<Uint8Array> }>;
export declare const room: pul.ActorProxy<{ follow(from: number): AsyncGenerator<string> }>;
export declare const messages: string[];
export declare const signal: AbortSignal;
