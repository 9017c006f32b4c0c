import type { gateway } from "@pulsing/core/gateway";
import type { Hono } from "hono";

export { gateway } from "@pulsing/core/gateway";
export { z } from "zod";

export declare const app: ReturnType<typeof gateway>;
export declare const hono: Hono;
export declare const sessions: Map<string | null, { id: string }>;
