import type { chat } from "@pulsing/core/ai";

export { chat } from "@pulsing/core/ai";

export declare const answer: Parameters<typeof chat>[1];
