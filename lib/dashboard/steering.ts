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
import { isText } from "../options.ts";
import { cancelRunning } from "../survey/causes.ts";
import { parseKey } from "../survey/entity_queries.ts";
import { counted } from "../survey/number_formats.ts";
import type { ActorSystem } from "../system/actor_system.ts";
import { workflow } from "../workflow/workflow.ts";

const CANCEL_TIMEOUT_MS = 10_000;

/** What a button asks for. */
export type Order =
  | { readonly kind: "retry" | "remove"; readonly jobId: string } & Group
  | { readonly kind: "retryAll" | "removeAll" } & Group
  | { readonly kind: "cancel"; readonly id: string }
  | RunOrder;

interface RunOrder {
  readonly kind: "cancelRun" | "retryRun";
  readonly workflow: string;
  /** As it is shown. */
  readonly id: string;
  readonly force: boolean;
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
};

/** @throws {HttpError} 400. */
export function readOrder(body: unknown): Order {
  const order = Object(body);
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
    if (order.kind !== "cancel") return await changeJobs(system, order);
    const wasRunning = await cancelRunning(system, order.id, { timeoutMs: CANCEL_TIMEOUT_MS });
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
  const run = workflow(order.workflow).at(parseKey(id), { system })
    .$with({ timeoutMs: CANCEL_TIMEOUT_MS });
  await (kind === "cancelRun" ? run.cancel({ force }) : run.retry({ force }));
  return kind === "cancelRun" ? `Cancelled run "${id}".` : `Run "${id}" continues.`;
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
