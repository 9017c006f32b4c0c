import type * as pul from "@pulsing/core";

export declare const Ingest: pul.Workflow<[{ text: string; needsReview?: boolean }], string>;
export declare const text: string;
export declare function embed(text: string, signal: AbortSignal): Promise<number[]>;
export declare function index(id: pul.EntityKey, vector: number[]): Promise<void>;
export declare function tell(end: pul.RunEnd, options: { idempotencyKey: string }): Promise<void>;
