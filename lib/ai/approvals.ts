/**
 * Lets a tool wait in its run for the user's decision.
 *
 * The wait is part of `execute`, not of the SDK's `toolApproval`. The SDK asks that for one call after
 * the other, but `useChat` sends no decision before all other calls have ended or were decided.
 *
 * @module
 */

import type {
  Tool,
  ToolApprovalConfiguration,
  ToolApprovalStatus,
  ToolExecutionOptions,
  UIMessageChunk,
} from "ai";
import { approvalEvent } from "../client/chat/answer_stream.ts";
import { isPulsingError, PulsingBusinessError } from "../errors.ts";
import { plainData } from "./plain_data.ts";
import { type Steps, withSignal } from "./steps.ts";

/** The `runtimeContext` of the SDK's call, as `toolApproval` gets it. */
export type ApprovalContext = Record<string, unknown>;

type Tools = Record<string, Tool>;
type Policy = ToolApprovalConfiguration<Tools, ApprovalContext>;
type PolicyTable = Exclude<Policy, (...args: never[]) => unknown>;

/** One call of a tool. */
export interface ToolCall {
  readonly name: string;
  readonly input: unknown;
  readonly options: ToolExecutionOptions<unknown>;
}

/** The answer to a request for an approval. It is the `details` of the error of a denied call. */
export interface Decision {
  readonly approvalId: string;
  readonly approved: boolean;
  readonly reason?: string | undefined;
}

/** The `code` of the error with which a denied call fails. */
const DENIED = "tool-denied";

/** The decision behind an error, if that is the error of a denied call. */
export function denialOf(error: unknown): Decision | undefined {
  const isDenial = isPulsingError(error, "business") && Object(error).code === DENIED;
  return isDenial ? Object(error).details : undefined;
}

/** The chunks that show a decision. */
export function decisionChunks(toolCallId: string, decision: Decision): UIMessageChunk[] {
  const response = { type: "tool-approval-response", ...decision } as const;
  return decision.approved ? [response] : [response, { type: "tool-output-denied", toolCallId }];
}

/** The approvals of one call of `durable`. */
export class Approvals {
  readonly #steps: Steps;
  readonly #tools: Tools;
  readonly #policy: Policy | undefined;
  #contexts = { toolsContext: {}, runtimeContext: {} };

  constructor(steps: Steps, { tools, policy }: { tools: Tools; policy: Policy | undefined }) {
    this.#steps = steps;
    this.#tools = tools;
    this.#policy = policy;
  }

  /** Stands in for `toolApproval`. It keeps what the SDK tells only that function, and asks nothing. */
  takeContexts(call: object): undefined {
    const { toolsContext, runtimeContext } = Object(call);
    this.#contexts = { toolsContext, runtimeContext };
  }

  /** Whether anything decides about the calls of a tool. */
  hasRule(name: string): boolean {
    if (typeof this.#policy === "function") return true;
    return Boolean(entryOf(this.#policy, name) || this.#tools[name]?.needsApproval);
  }

  /**
   * Resolves when the call may run.
   *
   * @param onError Gets a failure that is not a denial, and throws it.
   * @throws {PulsingBusinessError} The call is denied. The SDK gives the message to the model.
   */
  async ensureApproved(call: ToolCall, onError: (error: unknown) => Promise<never>): Promise<void> {
    const decision = await this.#decide(call).catch(onError);
    if (decision === undefined || decision.approved) return;
    const reason = decision.reason ? `: ${decision.reason}` : "";
    const message = `Cannot call the tool "${call.name}": the call was denied${reason}`;
    throw new PulsingBusinessError(DENIED, message, decision);
  }

  async #decide(call: ToolCall): Promise<Decision | undefined> {
    const { name, input, options: { toolCallId, abortSignal } } = call;
    // The rule may look into a database, so a replay has to find its answer in the journal.
    const request = await this.#steps.take(`${name}:approval`, async ({ stepId }, show) => {
      const status = await this.#askRule(call);
      const { type, reason } = typeof status === "object"
        ? status
        : { type: status, reason: undefined };
      if (type === undefined || type === "not-applicable") return undefined;
      const isAutomatic = type !== "user-approval";
      const shown = isAutomatic ? { isAutomatic } : { reason };
      await show({ type: "tool-approval-request", approvalId: stepId, toolCallId, ...shown });
      // The input is stored for those who decide, as with `pulsing workflow`.
      return { input: plainData(input), approvalId: stepId, type, reason };
    });
    if (request === undefined) return undefined;
    const { approvalId, type } = request;
    const answer = type === "user-approval"
      ? await this.#wait(approvalId, abortSignal)
      : { approved: type === "approved", reason: request.reason };
    const decision = { approvalId, ...answer };
    await this.#steps.show(`${name}:decision`, decisionChunks(toolCallId, decision));
    return decision;
  }

  /** Only `true` and `{ approved: true }` approve, since the event comes from a client. */
  async #wait(id: string, signal: AbortSignal | undefined): Promise<Omit<Decision, "approvalId">> {
    const { run } = this.#steps;
    run.signal.throwIfAborted();
    const event = await run.waitFor(approvalEvent(id), withSignal({}, signal));
    const { approved, reason } = Object(event);
    return {
      approved: event === true || approved === true,
      reason: typeof reason === "string" ? reason : undefined,
    };
  }

  /** Asks what decides about a call, in the SDK's order of precedence. */
  async #askRule(call: ToolCall): Promise<ToolApprovalStatus> {
    const { name: toolName, input, options: { toolCallId, messages, context } } = call;
    const policy = this.#policy;
    const { toolsContext, runtimeContext } = this.#contexts;
    if (typeof policy === "function") {
      const toolCall = { type: "tool-call", toolCallId, toolName, input } as const;
      return await policy({ toolCall, tools: this.#tools, toolsContext, runtimeContext, messages });
    }
    const own = entryOf(policy, toolName);
    if (typeof own === "function") {
      const toolContext = context as never; // the SDK has checked it against the schema of the tool
      return await own(input, { toolCallId, messages, toolContext, runtimeContext });
    }
    if (own) return own;
    const needsApproval = this.#tools[toolName]?.needsApproval;
    const isNeeded = typeof needsApproval === "function"
      ? await needsApproval(input, { toolCallId, messages, context })
      : needsApproval;
    return isNeeded ? "user-approval" : undefined;
  }
}

function entryOf(table: PolicyTable | undefined, name: string): PolicyTable[string] | undefined {
  return table && Object.hasOwn(table, name) ? table[name] : undefined;
}
