/**
 * Ties the stream that `readAnswer` reads to the output that a page reads.
 *
 * An answer is the output, in which the chunks of each streamed model call are replaced by those that
 * have left the SDK's transforms. So a transform cannot be bypassed, even by a cancel: the SDK then
 * gets the text that the stopped call has shown.
 *
 * @module
 */

import { type UIMessageChunk, wrapLanguageModel } from "ai";
import { controlOf, type EmittedItem, type StepWatcher } from "../workflow/run_control.ts";
import type { WorkflowContext } from "../workflow/workflow_types.ts";
import { appendPart, type Model, type ModelPart, type ModelRequest } from "./model_parts.ts";
import type { Steps } from "./steps.ts";

/** One model call of a `streamText`. */
export interface StreamedCall {
  readonly isShown: boolean;
  /** Whose `readAnswer` has reached the call. */
  reader?: "agent" | "sub-agent";
  /** What the SDK has made of the call and of the results of its tools. */
  readonly chunks: UIMessageChunk[];
}

/** What `durable` and `readAnswer` share in one execution. The journal bounds its size. */
export interface RunStreams {
  /** The calls by the ids of their steps. */
  readonly calls: Map<string, StreamedCall>;
  /** What the output shows for the errors that tools have thrown. */
  readonly errorTexts: Map<unknown, string>;
  /** The chunks of failed answers by their ids. A page keeps them in front of a fallback. */
  readonly failed: Map<string, unknown[]>;
  /** How many calls of `readAnswer` are reading. */
  readers: number;
}

const streamsByRun = new WeakMap<WorkflowContext, RunStreams>();

/** The watchers that the steps of streamed requests need. */
export const watchers: WeakMap<ModelRequest, StepWatcher> = new WeakMap();

/** Returns what is known of the streams of a run. */
export function streamsOf(run: WorkflowContext): RunStreams {
  const streams = streamsByRun.get(run) ??
    { calls: new Map(), errorTexts: new Map(), failed: new Map(), readers: 0 };
  streamsByRun.set(run, streams);
  return streams;
}

/** Wraps a durable model so that the part `start-step` names its step, as `request.pulsingStep`. */
export function trackStreams(model: Model, { run, isEmitting }: Steps): Model {
  const streams = streamsOf(run);
  return wrapLanguageModel({
    model,
    middleware: {
      async wrapStream({ doStream, params }) {
        const call: StreamedCall = { isShown: isEmitting, chunks: [] };
        const stopped = Promise.withResolvers<EmittedItem[]>();
        let pulsingStep = "";
        watchers.set(params, {
          onAsked(step) {
            pulsingStep = step;
            streams.calls.set(step, call);
          },
          beforeCancel() {
            if (streams.readers > 0) stopped.resolve(controlOf(run).takeOutput([pulsingStep]));
          },
        });
        const answer = Promise.resolve(doStream());
        const first = await Promise.race([answer, stopped.promise]);
        const result = Array.isArray(first)
          ? { stream: stoppedStream(first, answer, call) }
          : first;
        return { ...result, request: { ...Object(result).request, pulsingStep } };
      },
    },
  });
}

/** Streams what a call has shown, and then its cancel. */
function stoppedStream(
  items: readonly EmittedItem[],
  answer: Promise<unknown>,
  call: StreamedCall,
): ReadableStream<ModelPart> {
  return new ReadableStream({
    start(controller) {
      for (const part of partsOf(items)) controller.enqueue(part);
    },
    async pull(controller) {
      const error = await answer.catch((error) => error);
      if (call.reader === undefined) throw error; // `result.text` must not resolve with half a text
      controller.enqueue({ type: "error", error });
      controller.close();
    },
  });
}

/**
 * Turns the chunks of a stopped call back into parts, and ends open texts so that transforms release them.
 *
 * Calls of tools are left out, since they must not run. So is the metadata, which refers to a response
 * that the provider has not completed.
 */
function partsOf(items: readonly EmittedItem[]): ModelPart[] {
  const parts: ModelPart[] = [];
  const ends = new Map<string, ModelPart>();
  for (const { value } of items) {
    const { providerMetadata: _, sourceId, ...part } = Object(value);
    const [kind, phase] = part.type.split("-");
    if (!["text", "reasoning", "source", "file"].includes(kind)) continue;
    if (kind === "source") parts.push({ ...part, type: kind, sourceType: phase, id: sourceId });
    else if (part.type.endsWith("file")) {
      parts.push({ ...part, data: { type: "data", data: part.url.split(";base64,")[1] } });
    } else appendPart(parts, part);
    if (phase === "start") ends.set(`${kind} ${part.id}`, { ...part, type: `${kind}-end` });
    if (phase === "end") ends.delete(`${kind} ${part.id}`);
  }
  return [...parts, ...ends.values()];
}

/** Puts the calls of one stream into the output, in place of what their steps have emitted. */
export function weave(
  own: readonly StreamedCall[],
  items: readonly EmittedItem[],
  calls: RunStreams["calls"],
): unknown[] {
  const woven: unknown[] = [];
  /** The streamed calls of tools by their ids, with the results that the SDK has passed on. */
  const results = new Map<unknown, UIMessageChunk | undefined>();
  const add = (call: StreamedCall) => {
    for (const chunk of call.chunks.splice(0)) {
      woven.push(chunk);
      if (chunk.type.startsWith("tool-output-")) results.set(Object(chunk).toolCallId, chunk);
    }
  };
  const itemsByStep = Map.groupBy(items, ({ step }) => step);
  for (const { step, value } of items) {
    const call = calls.get(step);
    const { type, toolCallId } = Object(value);
    if (call !== undefined) {
      if (type !== "start-step") continue;
      for (const item of itemsByStep.get(step) ?? []) {
        results.set(Object(item.value).toolCallId, undefined);
      }
      own.slice(0, own.indexOf(call) + 1).forEach(add);
      if (call.reader === "sub-agent") add(call);
    } else if (!/^tool-(?:in|out)put-/.test(type) || !results.has(toolCallId)) woven.push(value);
    else woven.push(results.get(toolCallId)); // again, since an approval has changed the part's state
  }
  own.forEach(add);
  return woven;
}
