/**
 * A run's side of the workflow option `concurrency`. The run may begin steps only while it has a
 * slot. It asks the workflow's concurrency limiter for one when it has work, and gives the slot
 * back when it has none, as during a sleep. The run calls `sendChanges` when it writes its state.
 *
 * Each request is a numbered _ticket_. The run stores the phase of its latest ticket (queued, held
 * or free), and in `isTold` whether the limiter knows that phase. Until it does, the run repeats
 * its message, also after a crash.
 *
 * Under an `overlap`, the run also has a _claim_ on its key, with the same three phases. It runs no
 * code until the claim is held, and frees it only at its end, or under `"latest"` and `"replace"`
 * perhaps later (`keepsKeyForRetry`). A retry after that makes a new claim.
 */

import { cancelled } from "../errors.ts";
import type { Outbox } from "../messages/outbox.ts";
import type { OwningRun } from "../owning_run.ts";
import {
  callRunOf,
  confirmClaim,
  isReplacing,
  mayKeepKey,
  type RunTicket,
  type RunTicketChange,
  sendChange,
  type StoredClaim,
  type StoredRunSlot,
} from "./tickets.ts";

/** The topic of the slot's messages in the outbox, which keeps only the latest of a topic. */
const TOPIC = "slot";
/** A queued run leaves memory early if more runs than this are queued. */
const LONG_QUEUE = 100;
/** The shortest time after which a queued run with a claim repeats its request. */
const REPEAT_MS = 3_600_000;

/**
 * The activity of a run, which decides whether the run needs a slot.
 *
 * - `"working"`: the run keeps its slot or its place in the queue. It works, or has not been
 *   replayed yet, so that its needs are unknown. Or a step is in a short backoff, as with
 *   `retryForMs`, and a queued run would only meet the same outage.
 * - `"blocked"`: the run has steps that are ready to begin, and needs a slot.
 * - `"idle"`: the run only waits or has ended, and gives its slot back.
 */
export type Activity = "working" | "blocked" | "idle";

/** The fields of a run's stored summary that decide what its end does with its key. */
interface Summary {
  readonly parent?: object;
  readonly deletion?: object;
  /** Is set only after the `sendChanges` of the write that stores an end. */
  readonly endedAt?: number | undefined;
}

/**
 * The slot of one loaded run. The slot is stored with the run, so the run keeps it when it moves to
 * another node.
 */
export class RunSlot {
  /** The state of the slot that the next write stores. */
  stored: StoredRunSlot;
  readonly #run: OwningRun;
  readonly #outbox: Outbox;
  /** The state of the slot for which a message has been put into the outbox. */
  #sent: StoredRunSlot | undefined = undefined;
  /**
   * How many runs are queued, according to the limiter's last answer. Before the first answer, the
   * queue counts as long.
   */
  #queued = Infinity;

  constructor(run: OwningRun, outbox: Outbox, stored: StoredRunSlot) {
    this.#run = run;
    this.#outbox = outbox;
    const isTold = stored.isTold && !(stored.claim && stored.phase === "queued"); // see `repeatAt`
    this.stored = { ...stored, isTold, ...(stored.claim && { claim: { ...stored.claim } }) };
  }

  /** Whether the run has its slot. */
  get isGranted(): boolean {
    return this.stored.phase === "held"; // the word is stored, and so is fixed
  }

  /**
   * Whether steps may begin. A cancelled run needs no slot, so that the steps in its `catch` and
   * `finally` blocks do not queue behind other runs. It does need its key.
   */
  get mayWork(): boolean {
    return this.isGranted || (this.#run.journal.history.cancel !== undefined && !this.lacksKey);
  }

  /** Whether the run needs its key and does not have it. */
  get lacksKey(): boolean {
    return this.stored.claim !== undefined && this.stored.claim.phase !== "held";
  }

  /** Whether the run waits for its first slot, so that none of its code has run. */
  get awaitsFirstSlot(): boolean {
    return this.stored.phase === "queued" && this.stored.number === 1;
  }

  /** Whether the run may wait long for its slot, and so need not stay in memory. */
  get isInLongQueue(): boolean {
    return this.stored.phase === "queued" && this.stored.isTold && this.#queued > LONG_QUEUE;
  }

  /**
   * When a queued run with a claim is woken, at doubling intervals. It repeats its request whenever
   * it is loaded, since an import or a restore may have left the limiter without that request, and
   * the run's whole line would then wait for ever.
   */
  get repeatAt(): number {
    if (this.stored.claim === undefined || this.stored.phase !== "queued") return Infinity;
    const now = this.#run.env.services.clock.wallTime();
    return now + Math.max(REPEAT_MS, now - this.stored.since);
  }

  /** The error of a run that was cancelled for a later one of its key after it had begun. */
  get cancelReason(): Error | undefined {
    const id = this.stored.claim?.replacedBy;
    return id === undefined ? undefined : cancelled(this.#run.env.label, replacedBy(id));
  }

  /**
   * Accepts the slot, if the run waits for the grant of the ticket with this number. The caller has
   * checked the ticket's `uid`, and stores the run afterwards.
   */
  accept(number: number): void {
    if (this.stored.phase !== "queued" || this.stored.number !== number) return;
    const claim = this.stored.claim && { ...this.stored.claim, phase: "held" as const };
    this.stored = { ...this.stored, phase: "held", isTold: true, ...(claim && { claim }) };
    this.#outbox.drop(TOPIC);
  }

  /**
   * Ends the run as cancelled in favour of another one of its key, unless it has begun.
   *
   * @param how Completes "it was …" in the run's error.
   */
  giveWay(how: string): void {
    const { journal, env } = this.#run;
    if (!this.awaitsFirstSlot || journal.history.end !== undefined) return;
    const reason = cancelled(env.label, how);
    journal.add({ kind: "cancel" });
    this.#run.end({ outcome: { error: reason }, cancelReason: reason });
  }

  /**
   * Cancels the run for a later one of its key. A run that has begun is cancelled only if both were
   * started with `"replace"`, and it keeps its key while it cleans up. A run that has ended and
   * kept its key gives it up, also if the ticket names no later run.
   *
   * @returns Whether the run has changed.
   */
  replace({ uid, claim: number, replacedBy: successor }: RunTicket): boolean {
    const { journal } = this.#run;
    const { start, cancel, end } = journal.history;
    const { claim } = this.stored;
    // The message may be about a deleted run with this id, or from before a retry.
    if (start?.uid !== uid || claim === undefined || claim.number !== number) return false;
    const id = successor && JSON.stringify(successor.id);
    if (end !== undefined && claim.phase === "held") {
      const freed = { ...claim, phase: "free", ...(id && { replacedBy: id }) } as const;
      this.stored = { ...this.stored, isTold: false, claim: freed };
      return true;
    }
    if (id === undefined || (cancel ?? end) !== undefined || !isReplacing(claim.overlap)) {
      return false;
    }
    if (this.awaitsFirstSlot) this.giveWay(replacedBy(id));
    else if (claim.overlap === "replace" && successor?.overlap === "replace") {
      this.stored = { ...this.stored, claim: { ...claim, replacedBy: id } };
      journal.add({ kind: "cancel" });
    }
    return journal.history.cancel !== undefined;
  }

  /**
   * Requests or returns a ticket as the activity demands, and puts a message into the outbox if the
   * limiter does not know the slot's state yet.
   *
   * The outbox sends it only after the write, and the limiter must expect repeats, also of a
   * message that a later one has overtaken.
   */
  sendChanges(activity: Activity, summary: Summary): void {
    this.stored = this.#next(activity, summary);
    const { stored } = this;
    if (stored.isTold || stored === this.#sent) return;
    this.#sent = stored;
    this.#outbox.put(TOPIC, async () => {
      await this.#send(stored);
      return "delivered";
    });
  }

  /**
   * Tells the limiter of the slot's state, which must be stored, ahead of the outbox. Rejects if
   * the call fails, and then leaves the message to the outbox.
   */
  async tell(): Promise<void> {
    await this.#send(this.stored);
    this.#outbox.drop(TOPIC);
  }

  /**
   * Sends a state of the slot. The limiter answers with the number of queued runs, or under
   * `"skip"` with the ticket of the key's holder. If that holder denies its claim, `confirmClaim`
   * ends the claim at the limiter, so the next request gets further.
   */
  async #send(stored: StoredRunSlot): Promise<void> {
    const { env } = this.#run;
    const change: RunTicketChange = {
      kind: stored.phase === "queued" ? "request" : "return",
      ticket: this.#ticket(stored),
      ...(stored.claim?.phase === "free" && { isOver: true }),
    };
    let answer = await sendChange(env, change);
    // The run that has the key may have ended, with its message to the limiter still on its way.
    while (typeof answer !== "number") {
      // Such a run may have ended and kept its key.
      if (mayKeepKey(answer)) await callRunOf(env, "replace", answer);
      const how = `skipped, because run ${JSON.stringify(answer.id)} had its key`;
      if (await confirmClaim(env, answer)) return this.giveWay(how);
      answer = await sendChange(env, change);
    }
    this.#queued = answer;
    if (this.stored === stored) this.stored = { ...stored, isTold: true };
  }

  /**
   * The state that the current write stores. It is the same object if nothing changes, which
   * `sendChanges` and `#send` rely on.
   */
  #next(activity: Activity, summary: Summary): StoredRunSlot {
    const { stored } = this;
    const { phase, number, claim } = stored;
    const { end } = this.#run.journal.history;
    if (claim !== undefined && end !== undefined) {
      if (claim.phase === "free") return stored;
      // The retry of a parent also continues the children that its failure has cancelled.
      const awaitsRetry = summary.deletion === undefined &&
        (end.state === "failed" || (end.state === "cancelled" && summary.parent !== undefined));
      if (awaitsRetry && keepsKeyForRetry(claim)) {
        // The end returns even a free ticket, so that the limiter says if another run waits.
        const isReturned = phase === "free" && summary.endedAt === end.at;
        return isReturned ? stored : { ...stored, phase: "free", isTold: false };
      }
      return { ...stored, phase: "free", isTold: false, claim: { ...claim, phase: "free" } };
    }
    // The run is open although it has given up its claim, so it was retried.
    if (claim?.phase === "free") {
      const { overlap } = claim;
      return { ...this.#request(), claim: { number: number + 1, phase: "queued", overlap } };
    }
    if (phase === "free") return activity !== "blocked" || this.mayWork ? stored : this.#request();
    const isNeedless = activity === "idle" || (phase === "queued" && this.mayWork);
    return isNeedless ? { ...stored, phase: "free", isTold: false } : stored;
  }

  #request(): StoredRunSlot {
    const { stored } = this;
    const since = this.#run.env.services.clock.wallTime();
    return { ...stored, number: stored.number + 1, since, phase: "queued", isTold: false };
  }

  /**
   * Builds the latest ticket. `key` is the run's concurrency key, `since` the time of the request,
   * and `uid` tells this run from a deleted one with the same id; see `tickets.ts`.
   */
  #ticket({ key, number, since, claim }: StoredRunSlot): RunTicket {
    const { uid = "", at: startedAt = 0 } = this.#run.journal.history.start ?? {};
    const { priority, env: { entity: { key: id } } } = this.#run;
    const ticket = { id, uid, number, key, startedAt, since, ...(priority > 0 && { priority }) };
    if (claim === undefined) return ticket;
    // Without `overlap`, a ticket only waits for its key. A retried run neither skips nor replaces,
    // and a child that its parent's retry has started anew does not replace.
    const onlyWaits = number > 1 || (claim.isRetry && isReplacing(claim.overlap));
    return { ...ticket, claim: claim.number, ...(!onlyWaits && { overlap: claim.overlap }) };
  }
}

/**
 * Whether a run that may be retried keeps its key after its end, until another run asks for it. As
 * long as it has the key, no later run has begun, so its retry overwrites nothing newer. The
 * limiter knows such a holder by `mayKeepKey`.
 */
function keepsKeyForRetry({ overlap, phase, number, isRetry, replacedBy }: StoredClaim): boolean {
  return isReplacing(overlap) && phase === "held" && number === 1 && !isRetry && !replacedBy;
}

/** Completes "it was …" in the error of a replaced run. `id` is JSON. */
function replacedBy(id: string): string {
  return `replaced by the later run ${id}`;
}
