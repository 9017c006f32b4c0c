/**
 * Keeps a deploy from changing what happens to the calls of tools that a model has already made.
 *
 * Steps are matched by their name and count. If a new schema or a new rule of approval made a replay
 * skip or add one, later calls would get the results of others. So the step of the model stores a
 * verdict on each call, and replays follow it.
 *
 * @module
 */

import { asSchema, jsonSchema, type Schema, type Tool } from "ai";
import type { ModelPart } from "./model_parts.ts";

type ToolCallPart = Extract<ModelPart, { type: "tool-call" }>;
type Parts = readonly { readonly type: string }[];

/** What the tools said about a call when the model made it. */
export interface Verdict {
  /** Whether the schema has accepted the input. */
  readonly isValid: boolean;
  /** Whether the tool had a rule of approval. */
  readonly hasRule: boolean;
}

interface JudgedCall {
  readonly name: string;
  /** The input as JSON. The SDK tells a schema nothing else, so that identifies the call. */
  readonly text: string | undefined;
  readonly verdict: Verdict | undefined;
}

/** The verdicts on the calls of the latest answer, for one call of `durable`. */
export class Verdicts {
  readonly #schemas: ReadonlyMap<string, Schema>;
  readonly #hasRule: (name: string) => boolean;
  #calls: readonly JudgedCall[] = [];

  constructor(tools: Readonly<Record<string, Tool>>, hasRule: (name: string) => boolean) {
    const entries = Object.entries(tools);
    this.#schemas = new Map(entries.map(([name, tool]) => [name, asSchema(tool.inputSchema)]));
    this.#hasRule = hasRule;
  }

  /** Judges the calls of a new answer by today's tools, within the step of the model. */
  judge(parts: Parts): Promise<Verdict[]> {
    return Promise.all(
      parts.filter(isToolCall).map(async (call) => ({
        isValid: await this.#isValid(call),
        hasRule: this.#hasRule(call.toolName),
      })),
    );
  }

  /** Takes the stored verdicts of the answer that the SDK is about to get. */
  follow(parts: Parts, verdicts: readonly Verdict[]): void {
    this.#calls = parts.filter(isToolCall).map((call, n) => ({
      name: call.toolName,
      text: JSON.stringify(inputOf(call)),
      verdict: verdicts[n],
    }));
  }

  /** Whether a call of this tool has to pass the step that decides about its approval. */
  hasRule(name: string): boolean {
    const stored = this.#calls.find((call) => call.name === name);
    return stored?.verdict?.hasRule ?? this.#hasRule(name);
  }

  /** The schema of a tool, changed so that it agrees with the stored verdicts. */
  schemaOf(name: string): Schema {
    const schema = this.#schemas.get(name) as Schema; // the name is that of a tool
    return jsonSchema(() => schema.jsonSchema, {
      validate: async (value) => {
        const wasValid = this.#wasValid(name, value);
        const result = await schema.validate?.(value) ?? { success: true, value };
        if (wasValid === undefined || wasValid === result.success) return result;
        if (wasValid) return { success: true, value };
        const error = new TypeError("Cannot use this input: an earlier schema has refused it");
        return { success: false, error };
      },
    });
  }

  #wasValid(name: string, input: unknown): boolean | undefined {
    const text = JSON.stringify(input);
    return this.#calls.find((call) => call.name === name && call.text === text)?.verdict?.isValid;
  }

  async #isValid(call: ToolCallPart): Promise<boolean> {
    const schema = this.#schemas.get(call.toolName);
    const input = inputOf(call);
    if (schema === undefined || input === undefined) return false;
    try {
      return (await schema.validate?.(input))?.success ?? true;
    } catch {
      return false; // as in the SDK
    }
  }
}

function isToolCall(part: Parts[number]): part is ToolCallPart {
  return part.type === "tool-call";
}

/** The input as the SDK reads it; `undefined` if it is not JSON. */
function inputOf({ input }: ToolCallPart): unknown {
  try {
    return JSON.parse(input.trim() || "{}");
  } catch {
    return undefined;
  }
}
