import type * as pul from "@pulsing/core";
import type { AsyncLocalStorage } from "node:async_hooks";

export declare const system: pul.ActorSystem;
export declare const tenant: AsyncLocalStorage<string>;
export declare const board: { apply(id: string, edit: object): Promise<void> };
export declare const id: string;
export declare const edit: object;
