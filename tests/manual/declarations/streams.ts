import type * as pul from "@pulsing/core";

export declare const model: pul.ActorProxy<{ reply(prompt: string): AsyncGenerator<string> }>;
export declare const prompt: string;
