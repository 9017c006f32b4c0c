/**
 * Answers the calls of a workflow run that concern its concurrency key, under an `overlap` other
 * than `"allow"`. `limits/key_lines.ts` explains the claims, and `limits/run_slot.ts` keeps a run's
 * own.
 *
 * A run's _claim_ is `"queued"` while it waits for its key, `"held"` while it has the key, and
 * `"free"` once it has given the key up, usually at its end. The slot's `number` counts the run's
 * tickets from 1, and `isTold` says that the limiter knows of the latest.
 */

import { SLOTS_KEY } from "../../entity/key.ts";
import type { ParentLink } from "../children/child_commands.ts";
import { lacksPlace } from "../errors.ts";
import { isReplacing, type RunTicket } from "../limits/tickets.ts";
import { callRun } from "../messages/run_calls.ts";
import { isOutdated, mayBeOutdated } from "../retry_refusals.ts";
import type { RetryOptions, RunStatus } from "../workflow_types.ts";
import type { LoadedRun } from "./loaded_run.ts";
import { RESUME, type RunLoader, UNCHANGED } from "./run_loader.ts";
import { firstIndexOf, hasEnded, type RunSummary } from "./run_fields.ts";

/** How long `status` waits for the limiter, before it answers without `blockedBy`. */
const HOLDER_MS = 2_000;

/**
 * Returns the answer of a `start`, once the limiter has stored the run's place in its line. Without
 * that wait, a later start could get there first.
 *
 * @throws Kind `"call-interrupted"` if the limiter does not answer, so that the handle repeats the
 * call. The run stays stored, and goes on asking by itself.
 */
export function whenPlaced<Answer>(loader: RunLoader, answer: Answer): Answer | Promise<Answer> {
  const isPlaced = !awaitsFirstKey(loader.fields.state) || loader.fields.state.slot?.isTold;
  return isPlaced ? answer : takePlace(loader).then(() => answer);
}

/** The run's outbox cannot send this request, because it waits for the end of the current call. */
async function takePlace(loader: RunLoader): Promise<void> {
  // The limiter may only learn of a stored claim. The run also stays stored if this call throws.
  await loader.env.entity.save();
  const run = await loader.load("start");
  loader.keep(run);
  const telling = Promise.allSettled([run.relations?.slot?.tell()]);
  // There is no outcome if the run begins to move to another node.
  const [outcome] = await loader.unlessMoving(telling) ?? [];
  if (outcome?.status !== "fulfilled") throw lacksPlace(loader.env.label, outcome?.reason);
  // Only a write between calls lets the run leave memory.
  if (run.isInLongQueue) run.writeSoon();
  else run.resume();
}

/** Whether the stored run has the claim of a ticket, and so has its key or waits for it. */
export async function hasClaim({ fields }: RunLoader, ticket: RunTicket): Promise<boolean> {
  const { claim } = fields.state.slot ?? {};
  if (claim === undefined || claim.number !== ticket.claim || claim.phase === "free") return false;
  const first = await fields.journal.at(firstIndexOf(fields.state));
  // That record is missing if `continueWith` has just deleted it. A wrong "no" would free the key.
  return first?.kind !== "start" || first.uid === ticket.uid;
}

/** Cancels a run for a later one with `"latest"` or `"replace"`; see `RunSlot.replace`. */
export async function replaceRun(loader: RunLoader, ticket: RunTicket): Promise<void> {
  const { state } = loader.fields;
  const { overlap, phase, replacedBy } = state.slot?.claim ?? {};
  const replace = (run: LoadedRun) => run.relations?.slot?.replace(ticket) ? RESUME : UNCHANGED;
  if (awaitsFirstKey(state)) return await loader.changeNow("replace", replace);
  const mayGiveWay = overlap === "replace" || hasEnded(state);
  if (!mayGiveWay || phase === "free" || replacedBy !== undefined) return;
  await loader.change("replace", replace); // the clean-up needs a replay, and so a load permit
}

/**
 * Returns the error that refuses a retry under `"latest"` or `"replace"`, if a later run may have
 * had the key. The retry would then overwrite newer work. `force` accepts that, unless such a run
 * is known. The force of a parent always does, since its child cannot be started in another way.
 */
export function refusalAsOutdated(
  { env, fields }: RunLoader,
  { force = false }: RetryOptions,
  link: ParentLink | undefined,
): Error | undefined {
  const { overlap, phase, replacedBy } = fields.state.slot?.claim ?? {};
  if (!isReplacing(overlap) || phase !== "free") return undefined;
  if (replacedBy !== undefined && link === undefined) return isOutdated(env.label, replacedBy);
  return force ? undefined : mayBeOutdated(env.label);
}

/** Adds to a status the run that has the key for which this one waits. */
export async function withHolder<S extends RunStatus>(loader: RunLoader, status: S): Promise<S> {
  if (status.state !== "queued") return status;
  const { services, workflow, entity } = loader.env;
  const to = { workflow, id: SLOTS_KEY };
  const call = { to, method: "holderOf", argument: loader.fields.state.slot?.key };
  const holder = await callRun<RunTicket | undefined>(services, call, { timeoutMs: HOLDER_MS })
    .catch(() => undefined); // the rest of the status is most needed during an outage
  // The limiter may have given this very run the key, with the grant still on its way.
  // `idJson` is the exact id, which releases up to 0.7.0 have stored if `id` lost half of a
  // surrogate pair.
  const isOther = (holder?.idJson ?? JSON.stringify(holder?.id)) !== JSON.stringify(entity.key);
  return holder && isOther ? { ...status, blockedBy: holder.id } : status;
}

/** Whether a stored run waits for its key, and has never had it. */
function awaitsFirstKey({ slot }: RunSummary): boolean {
  return slot?.claim?.phase === "queued" && slot.number === 1;
}
