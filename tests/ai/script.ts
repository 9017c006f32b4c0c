/** A model that follows a script, and what a page would show of a run. */

import { readUIMessageStream, type UIMessage, type UIMessageChunk } from "ai";
import { MockLanguageModelV4 } from "ai/test";
import type * as pul from "../../mod.ts";
import type { Generated, ModelPart, ModelRequest } from "../../lib/ai/model_parts.ts";
import { ShownChunks } from "../../lib/client/chat/shown_chunks.ts";

/** A text, the call of a tool, a raw part, or something to do between two parts. */
export type Line =
  | string
  | [name: string, input?: object]
  | ModelPart
  | UsageLine
  | (() => unknown);

interface UsageLine {
  readonly type: "usage";
  readonly usage: Generated["usage"];
}

const NONE = { total: 1, noCache: 1, cacheRead: 0, cacheWrite: 0, text: 1, reasoning: 0 };
const USAGE: UsageLine["usage"] = { inputTokens: NONE, outputTokens: NONE };

interface Scripted {
  readonly model: MockLanguageModelV4;
  readonly requests: ModelRequest[];
}

/** `script` gets the number of earlier answers in the prompt, so a repeated call gets the same. */
export function scripted(
  script: (turn: number, request: ModelRequest) => Line[],
  modelId?: string,
): Scripted {
  const requests: ModelRequest[] = [];

  async function* parts(request: ModelRequest): AsyncGenerator<ModelPart> {
    requests.push(request);
    const turn = request.prompt.filter(({ role }) => role === "assistant").length;
    const lines = script(turn, request);
    let usage = USAGE;
    for (const [index, line] of lines.entries()) {
      const id = `${turn}.${index}`;
      if (typeof line === "function") await line();
      else if (Array.isArray(line)) {
        const input = JSON.stringify(line[1] ?? {});
        yield { type: "tool-call", toolCallId: id, toolName: line[0], input };
      } else if (typeof line === "string") {
        yield { type: "text-start", id };
        for (const delta of line.split(/(?<= )/)) yield { type: "text-delta", id, delta };
        yield { type: "text-end", id };
      } else if (line.type === "usage") usage = line.usage;
      else yield line;
    }
    const unified = lines.some(Array.isArray) ? "tool-calls" : "stop";
    yield { type: "finish", usage, finishReason: { unified, raw: unified } };
  }

  const model = new MockLanguageModelV4({
    modelId,
    doStream(request) {
      const source = parts(request);
      const stream = new ReadableStream({
        async pull(controller) {
          const { done, value } = await source.next();
          if (done) controller.close();
          else controller.enqueue(value);
        },
      });
      return Promise.resolve({ stream, request: { body: request.prompt } });
    },
    async doGenerate(request) {
      const all = await Array.fromAsync(parts(request));
      const text = all.map((part) => part.type === "text-delta" ? part.delta : "").join("");
      const calls = all.filter((part) => part.type === "tool-call");
      const { finishReason, usage } = all.findLast((part) => part.type === "finish")!;
      const content = [...(text ? [{ type: "text", text } as const] : []), ...calls];
      return { content, finishReason, usage, warnings: [], request: { body: request.prompt } };
    },
  });
  return { model, requests };
}

/** The tokens that an answer reports at its finish. */
export function finish(tokens: { input: number; cached?: number; output: number }): Line {
  const inputTokens = { ...NONE, total: tokens.input, cacheRead: tokens.cached };
  return { type: "usage", usage: { inputTokens, outputTokens: { ...NONE, total: tokens.output } } };
}

export function reasoning(delta: string): Line[] {
  const id = "reasoning";
  return [{ type: "reasoning-start", id }, { type: "reasoning-delta", id, delta }, {
    type: "reasoning-end",
    id,
  }];
}

/** What the model has last heard from its tools. */
export function toolResults({ prompt }: ModelRequest): string {
  const results = prompt.findLast((message) => message.role === "tool")?.content ?? [];
  return results.map((part) => String(Object(Object(part).output).value)).join(", ");
}

/** Such as `["Hello", "add output-available"]`. */
export function outline({ parts }: UIMessage): string[] {
  return parts.filter(({ type }) => type !== "step-start").map((part) => {
    if (part.type === "text") return part.text;
    return `${Object(part).toolName ?? part.type.replace("tool-", "")} ${Object(part).state}`;
  });
}

/** The outline of {@link messageOf}. */
export async function pageOf(run: pul.WorkflowRun): Promise<string[]> {
  const message = await messageOf(run);
  return message === undefined ? [] : outline(message);
}

/** The message that the SDK makes of the output of a run that has ended. */
export async function messageOf(run: pul.WorkflowRun): Promise<UIMessage | undefined> {
  const shown = new ShownChunks();
  const chunks = (await Array.fromAsync(run.output())).flatMap((event) => shown.read(event));
  const stream = new ReadableStream<UIMessageChunk>({
    start(controller) {
      for (const chunk of chunks) controller.enqueue(chunk as UIMessageChunk);
      controller.close();
    },
  });
  const messages = await Array.fromAsync(readUIMessageStream({ stream, terminateOnError: true }));
  return messages.at(-1);
}
