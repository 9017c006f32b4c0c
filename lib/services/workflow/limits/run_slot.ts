/**
 * A run's side of the workflow option `concurrency`. The run may begin steps only while it has a
 * slot. It asks the workflow's concurrency limiter for one when it has work, and gives the slot
 * back when it has none, as during a sleep. The run calls `sendChanges` when it writes its state.
 *
 * Each request is a numbered _ticket_. The run stores the phase of its latest ticket (queued, held
 * or free), and in `isTold` whether the limiter knows that phase. Until it does, the run repeats
 * its message, also after a crash.
 *
 * @module
 */

import { SLOTS_KEY } from "../../entity/key.ts";
import type { Outbox } from "../messages/outbox.ts";
import { callInBatch } from "../messages/run_calls.ts";
import type { OwningRun } from "../owning_run.ts";
import type { RunTicket, RunTicketChange, StoredRunSlot } from "./tickets.ts";

/** The topic of the slot's messages in the outbox, which keeps only the latest of a topic. */
const TOPIC = "slot";
/** A queued run leaves memory early if more runs than this are queued. */
const LONG_QUEUE = 100;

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
    this.stored = stored;
  }

  /** Whether the run has its slot. */
  get isGranted(): boolean {
    return this.stored.phase === "held"; // the word is stored, and so is fixed
  }

  /**
   * Whether steps may begin. A cancelled run needs no slot, so that the steps in its `catch` and
   * `finally` blocks do not queue behind other runs.
   */
  get mayWork(): boolean {
    return this.isGranted || this.#run.journal.history.cancel !== undefined;
  }

  /** Whether the run waits for its first slot, so that none of its code has run. */
  get awaitsFirstSlot(): boolean {
    return this.stored.phase === "queued" && this.stored.number === 1;
  }

  /** Whether the run may wait long for its slot, and so need not stay in memory. */
  get isInLongQueue(): boolean {
    return this.stored.phase === "queued" && this.stored.isTold && this.#queued > LONG_QUEUE;
  }

  /** Accepts the slot, if the run waits for the grant of the ticket with this number. */
  accept(number: number): void {
    if (this.stored.phase !== "queued" || this.stored.number !== number) return;
    this.stored = { ...this.stored, phase: "held", isTold: true };
    this.#outbox.drop(TOPIC);
  }

  /**
   * Requests or returns a ticket as the activity demands, and puts a message into the outbox if the
   * limiter does not know the slot's state yet.
   */
  sendChanges(activity: Activity): void {
    this.stored = this.#next(activity);
    const { stored } = this;
    if (stored.isTold || stored === this.#sent) return;
    const { services, workflow } = this.#run.env;
    const change: RunTicketChange = {
      kind: stored.phase === "queued" ? "request" : "return",
      ticket: this.#ticket(),
    };
    this.#sent = stored;
    this.#outbox.put(TOPIC, async () => {
      const call = { to: { workflow, id: SLOTS_KEY }, method: "changeTickets", argument: change };
      this.#queued = await callInBatch<number>(services, call);
      if (this.stored === stored) this.stored = { ...stored, isTold: true };
      return "delivered";
    });
  }

  #next(activity: Activity): StoredRunSlot {
    const { stored } = this;
    const { key, phase, number } = stored;
    if (phase === "free") {
      if (activity !== "blocked" || this.mayWork) return stored;
      const since = this.#run.env.services.clock.wallTime();
      return { key, number: number + 1, since, phase: "queued", isTold: false };
    }
    const isNeedless = activity === "idle" || (phase === "queued" && this.mayWork);
    return isNeedless ? { ...stored, phase: "free", isTold: false } : stored;
  }

  /**
   * Builds the latest ticket. `key` is the run's concurrency key, `since` the time of the request,
   * and `uid` tells this run from a deleted one with the same id; see `tickets.ts`.
   */
  #ticket(): RunTicket {
    const { key, number, since } = this.stored;
    const { uid = "", at: startedAt = 0 } = this.#run.journal.history.start ?? {};
    return { id: this.#run.env.entity.key, uid, number, key, startedAt, since };
  }
}
