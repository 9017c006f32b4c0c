import type * as pul from "@pulsing/core";
import type { chat } from "@pulsing/core/ai";
import type { ChatPageState } from "@pulsing/core/client";
import type { LanguageModel, ModelMessage } from "ai";

export { Chat } from "@ai-sdk/react";
export { durable } from "@pulsing/core/ai";
export { openChat } from "@pulsing/core/client";
export { streamText } from "ai";
export { useMemo } from "react";

export declare const Support: ReturnType<typeof chat>;
export declare const run: pul.WorkflowContext;
export declare const model: Exclude<LanguageModel, string>;
export declare const messages: ModelMessage[];
export declare const user: string;
export declare const id: string;
export declare function onState(state: ChatPageState): void;
