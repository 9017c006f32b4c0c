import type * as pul from "@pulsing/core";
import type { LanguageModel } from "ai";

export { durable } from "@pulsing/core/ai";

export declare const run: pul.WorkflowContext;
export declare const model: Exclude<LanguageModel, string>;
export declare const Order: pul.Workflow<[order: string], string>;
export declare const Refund: pul.Workflow<[cents: number], string>;
export declare const DAY: number;
export declare const cents: number;
export declare const customers: string[];
export declare const bank: {
  pay(cents: number, options: { key: string; signal: AbortSignal }): Promise<void>;
};
export declare function charge(customer: string): Promise<void>;
export declare function embed(): Promise<number[]>;
export declare function payBack(): Promise<void>;
export declare function ship(): Promise<void>;
export declare function writeReport(day: Date): Promise<void>;
