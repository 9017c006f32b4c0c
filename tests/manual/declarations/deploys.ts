import type * as pul from "@pulsing/core";

export declare const Order: pul.Workflow<[order: string], string>;
