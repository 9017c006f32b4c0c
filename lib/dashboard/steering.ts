/**
 * What the buttons of the page do.
 *
 * Only the command's page has buttons. The `allow` of a program was written to decide about calls
 * of actors, so it must not come to permit anything else.
 *
 * @module
 */

import { asError, isPulsingError } from "../errors.ts";
import { badRequest, HttpError } from "../http/http_error.ts";
import { checkShape } from "../http/shape_check.ts";
import { isText } from "../options.ts";
import { cancelRunning } from "../survey/causes.ts";
import { parseKey } from "../survey/entity_queries.ts";
import { counted } from "../survey/number_formats.ts";
import type { ActorSystem } from "../system/actor_system.ts";
import { workflow } from "../workflow/workflow.ts";
import type { WorkflowRun } from "../workflow/workflow_types.ts";

const TIMEOUT_MS = 10_000;

/** What a button asks for. */
export type Order =
  | { readonly kind: "retry" | "remove"; readonly jobId: string } & Group
  | { readonly kind: "retryAll" | "removeAll" } & Group
  | { readonly kind: "cancel"; readonly id: string }
  | RunOrder
  | EventOrder;

interface RunOrder {
  readonly kind: "cancelRun" | "retryRun";
  readonly workflow: string;
  /** The run's id, as the page shows it. */
  readonly id: string;
  readonly force: boolean;
}

interface EventOrder extends Pick<RunOrder, "workflow" | "id"> {
  readonly kind: "send";
  readonly event: string;
  /** The script adds what the viewer has typed. */
  readonly value?: unknown;
}

interface Group {
  readonly queue: string;
  readonly group: string;
}

/** The texts that each kind of order must have. */
const FIELDS: Readonly<Record<Order["kind"], readonly string[]>> = {
  retry: ["queue", "group", "jobId"],
  remove: ["queue", "group", "jobId"],
  retryAll: ["queue", "group"],
  removeAll: ["queue", "group"],
  cancel: ["id"],
  cancelRun: ["workflow", "id"],
  retryRun: ["workflow", "id"],
  send: ["workflow", "id", "event"],
};

/** @throws {HttpError} 400. */
export function readOrder(body: unknown): Order {
  const order = Object(checkShape(body));
  const fields = Object.entries(FIELDS).find(([kind]) => kind === order.kind)?.[1];
  if (fields === undefined) throw badRequest(`"kind" is none of ${Object.keys(FIELDS).join(", ")}`);
  if (fields.every((name) => isText(order[name]) && order[name] !== "")) return order;
  throw badRequest(`expected the texts ${fields.join(", ")}`);
}

/**
 * Carries out an order, and says what has happened.
 *
 * @throws {HttpError} 409 with the cause, which the operator may see.
 */
export async function carryOut(system: ActorSystem, order: Order): Promise<string> {
  try {
    if (isForRun(order)) return await changeRun(system, order);
    if (order.kind === "send") return await sendEvent(system, order);
    if (order.kind !== "cancel") return await changeJobs(system, order);
    const wasRunning = await cancelRunning(system, order.id, { timeoutMs: TIMEOUT_MS });
    return wasRunning ? "Cancelled." : "It has ended already.";
  } catch (error) {
    throw new HttpError(409, isPulsingError(error) ? error.kind : "system", asError(error).message);
  }
}

function isForRun(order: Order): order is RunOrder {
  return order.kind === "cancelRun" || order.kind === "retryRun";
}

async function changeRun(system: ActorSystem, order: RunOrder): Promise<string> {
  const { kind, id } = order;
  const force = order.force === true;
  const run = runOf(system, order);
  await (kind === "cancelRun" ? run.cancel({ force }) : run.retry({ force }));
  return kind === "cancelRun" ? `Cancelled run "${id}".` : `Run "${id}" continues.`;
}

/** A run keeps an event that it does not wait for, so a second click would answer a later wait. */
async function sendEvent(system: ActorSystem, order: EventOrder): Promise<string> {
  const { id, event, value } = order;
  const run = runOf(system, order);
  const { waitingFor } = await run.status({ lastSteps: 0 });
  if (!waitingFor.includes(event)) {
    throw new Error(`Cannot send "${event}" to run "${id}": it no longer waits for this event`);
  }
  await run.send(event, value);
  return `Sent "${event}" to run "${id}".`;
}

function runOf(system: ActorSystem, order: RunOrder | EventOrder): WorkflowRun {
  return workflow(order.workflow).at(parseKey(order.id), { system })
    .$with({ timeoutMs: TIMEOUT_MS });
}

async function changeJobs({ queue }: ActorSystem, order: Extract<Order, Group>): Promise<string> {
  const dead = await queue.deadLetters(order.queue, { group: order.group });
  const verb = order.kind.startsWith("retry") ? "Retried" : "Removed";
  if (order.kind === "retry" || order.kind === "remove") {
    const { kind, jobId } = order;
    return await dead[kind](jobId)
      ? `${verb} job "${jobId}".`
      : `No failed job has the id "${jobId}" any more.`;
  }
  return `${verb} ${counted(await dead[order.kind](), "job")}.`;
}
