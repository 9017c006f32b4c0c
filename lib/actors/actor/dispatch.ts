/**
 * The three places where a message waits on its way to an actor.
 *
 * 1. Every ask and tell begins in {@link GatedTarget}. If an entity sends it, it waits there until
 *    the entity's earlier changes are stored.
 * 2. Each actor has a bounded {@link Mailbox}, whose messages leave in the order in which they
 *    came. Its owner applies the overflow rule when `push` finds no place, and answers the messages
 *    that it takes out.
 * 3. The node's {@link Dispatcher} lets the actors with waiting messages take turns, and regularly
 *    yields so that I/O and timers run. Without that, two actors that keep answering each other
 *    would run in microtasks forever, and the node would never read its sockets.
 */

import type { NodeId } from "../../base/address.ts";
import { PulsingRuntimeError } from "../../base/errors.ts";
import type { Limits } from "../../base/limits.ts";
import { runWithValues } from "../../base/platform/async_scope.ts";
import type { Clock } from "../../base/platform/clock.ts";
import type { Logger } from "../../base/platform/logger.ts";
import { inMicrotask } from "../../base/platform/microtask.ts";
import { TimeSlice, TurnQuota } from "../../base/platform/time_slice.ts";
import type { ActorOperations } from "./actor_ref.ts";
import type { CallOptions } from "./calls/call_options.ts";
import type { Envelope } from "./calls/envelope.ts";
import { markDroppedOnPurpose, type OnRefused } from "./calls/refusal.ts";
import { currentGate, hasGates } from "./current_call.ts";
import type { LoopWatch } from "./loop_watch.ts";
import type { Watcher } from "./termination_notice.ts";

/**
 * The base class of targets. It passes an entity's messages through its `OutputGate`. The gate
 * later calls `ask` or `tell` again with gates switched off, so a message passes it once.
 */
export abstract class GatedTarget implements ActorOperations {
  ask(
    method: string | undefined,
    payload: unknown,
    options?: CallOptions,
    onRefused?: OnRefused,
  ): Promise<unknown> {
    if (!hasGates) return this.askNow(method, payload, options, onRefused);
    return currentGate()?.ask(this, method, payload, options, onRefused) ??
      this.askNow(method, payload, options, onRefused);
  }

  tell(
    method: string | undefined,
    payload: unknown,
    options?: CallOptions,
    onRefused?: OnRefused,
  ): Promise<void> {
    // A gate takes no `onRefused` for a tell, which then rejects if it is refused.
    return currentGate()?.tell(this, method, payload, options) ??
      this.tellNow(method, payload, options, onRefused);
  }

  /** Sends an ask that no gate holds back. Only {@link GatedTarget.ask} calls it. */
  abstract askNow(...call: Parameters<ActorOperations["ask"]>): Promise<unknown>;

  /** Sends a tell that no gate holds back. Only {@link GatedTarget.tell} calls it. */
  abstract tellNow(...call: Parameters<ActorOperations["tell"]>): Promise<void>;

  abstract watch(watcher: Watcher): void;

  abstract unwatch(watcher: Watcher): void;
}

/**
 * What happens to a message when the mailbox is full.
 *
 * @category Actors
 */
export type MailboxOverflow =
  /**
   * The sender waits for room. Once `limits.mailboxWaiters` senders wait, further ones get a
   * `"mailbox-full"` error.
   */
  | "wait"
  /** The new message is refused: its sender gets a `"mailbox-full"` error. */
  | "reject"
  /** The oldest message is refused instead, and its sender gets a `"mailbox-full"` error. */
  | "drop-oldest";

/** Shared by all mailboxes that have never held a message. */
const NO_SLOTS: (Envelope | undefined)[] = [];

/**
 * A first-in, first-out ring buffer of envelopes.
 *
 * With the overflow `"wait"` it also holds the envelopes of waiting senders, behind the others and
 * in their order. {@link Envelope.accepted} tells such a sender that its message has a place.
 */
export class Mailbox {
  /** What happens to a message when the mailbox is full. */
  readonly overflow: MailboxOverflow;
  readonly #capacity: number;
  readonly #bound: number;
  /** Its length is 0 or a power of two, so an index wraps around with a mask. */
  #slots: (Envelope | undefined)[] = NO_SLOTS;
  #head = 0;
  #length = 0;

  /**
   * @param capacity Envelopes that the mailbox holds; at least 1.
   * @param waiters Envelopes of waiting senders that it holds in addition, with the overflow
   * `"wait"`.
   * @param overflow What happens to a message when the mailbox is full.
   */
  constructor(capacity: number, waiters: number, overflow: MailboxOverflow = "wait") {
    this.overflow = overflow;
    this.#capacity = capacity;
    this.#bound = overflow === "wait" ? capacity + waiters : capacity;
  }

  /** Envelopes held, including those of waiting senders. */
  get length(): number {
    return this.#length;
  }

  /** The oldest envelope. */
  get first(): Envelope | undefined {
    return this.#slots[this.#head];
  }

  /** The newest envelope. */
  get last(): Envelope | undefined {
    return this.#slots[(this.#head + this.#length - 1) & (this.#slots.length - 1)];
  }

  /** Whether the sender of the next envelope has to wait. */
  get isFull(): boolean {
    return this.#length >= this.#capacity;
  }

  /**
   * Adds an envelope; returns `false` when there is no place left, not even for a waiting sender.
   */
  push(envelope: Envelope): boolean {
    if (this.#length >= this.#bound && !this.#mustTake(envelope)) return false;
    if (this.#length === this.#slots.length) this.#grow();
    this.#slots[(this.#head + this.#length) & (this.#slots.length - 1)] = envelope;
    this.#length++;
    return true;
  }

  /** Removes the oldest envelope, which frees a place for the first waiting sender. */
  shift(): Envelope | undefined {
    if (this.#length === 0) return undefined;
    const slots = this.#slots;
    const envelope = slots[this.#head];
    slots[this.#head] = undefined;
    this.#head = (this.#head + 1) & (slots.length - 1);
    this.#length--;
    if (this.#length >= this.#capacity) {
      const last = (this.#head + this.#capacity - 1) & (slots.length - 1);
      (slots[last] as Envelope).accepted(); // filled, since it is below the length
    }
    return envelope;
  }

  /** Returns all envelopes without removing them. */
  peek(): readonly Envelope[] {
    const all: Envelope[] = [];
    const mask = this.#slots.length - 1;
    for (let index = 0; index < this.#length; index++) {
      all.push(this.#slots[(this.#head + index) & mask] as Envelope); // filled: below the length
    }
    return all;
  }

  /**
   * Removes and returns all envelopes. Waiting senders are not notified. The caller must answer or
   * refuse each envelope.
   */
  drain(): readonly Envelope[] {
    const all = this.peek();
    this.#slots = NO_SLOTS;
    this.#head = 0;
    this.#length = 0;
    return all;
  }

  /**
   * A tell that a link has accepted cannot be given back. The link's window bounds those.
   * `isAccepted` is true for a tell whose sender does not wait. A local sender waits whenever the
   * mailbox is full, so its tell is bounded here.
   */
  #mustTake(envelope: Envelope): boolean {
    return this.overflow === "wait" && envelope.isAccepted;
  }

  #grow(): void {
    const old = this.#slots;
    const slots = new Array<Envelope | undefined>(Math.max(4, old.length * 2)).fill(undefined);
    for (let index = 0; index < this.#length; index++) {
      slots[index] = old[(this.#head + index) & (old.length - 1)];
    }
    this.#slots = slots;
    this.#head = 0;
  }
}

const FULL: Readonly<Record<MailboxOverflow, string>> = {
  "wait": "its mailbox is full and too many senders are waiting, await earlier messages first " +
    '(option "mailboxCapacity", limit "mailboxWaiters")',
  "reject": 'its mailbox is full (option "mailboxCapacity")',
  "drop-oldest": "its mailbox is full, and a newer message took the place of this one " +
    '(option "mailboxCapacity")',
};

/**
 * The error for a message that a full mailbox refused: no actor has handled it. If the user has
 * chosen to drop messages, a lost tell is logged as a warning only.
 */
export function mailboxFull(
  { label, nodeId }: { readonly label: string; readonly nodeId: NodeId },
  overflow: MailboxOverflow,
): PulsingRuntimeError {
  const error = new PulsingRuntimeError(
    `Cannot send to actor "${label}": ${FULL[overflow]}`,
    { kind: "mailbox-full", retryable: true, actor: label, nodeId },
  );
  if (overflow !== "wait") markDroppedOnPurpose(error);
  return error;
}

/** The maximum number of stops that complete in one turn of the event loop. */
const ENDS_PER_TURN = 1_024;

/** Milliseconds of work after which the event loop gets a turn, however few messages that were. */
const TURN_MS = 10;

/** Messages between two looks at the clock, while the {@link LoopWatch} times none of them. */
const MESSAGES_PER_LOOK = 64;

/**
 * If the timer of the {@link LoopWatch} is this many milliseconds late at such a look, the messages
 * are slow, and the dispatcher yields at once.
 */
const LATE_MS = 50;

/** What the dispatcher reads of the node's watch. */
type Timing = Pick<LoopWatch, "busyMs" | "delayMs" | "isResting">;

/** An actor as the dispatcher sees it: something that handles a few messages at a time. */
export interface Runnable {
  /**
   * Handles up to `budget` messages.
   *
   * @returns How many it has handled. It is run again later if {@link Runnable.hasWork} is still
   * true.
   */
  runMessages(budget: number): number;
  /**
   * Whether it can handle more messages now. It is read once after each run. If it is true, the
   * runnable stays in the queue. If not, it must call `schedule` when it has work again.
   */
  readonly hasWork: boolean;
}

/**
 * Runs actors as microtasks, in the same turn of the event loop in which they got a message.
 *
 * Two limits keep this fair. An actor handles at most `throughput` messages before the next actor
 * runs. All actors together handle at most `turnMessages`, or fewer slow ones, before the event
 * loop runs I/O and timers, even if each message comes from a promise that the previous one
 * resolved.
 */
export class Dispatcher {
  /**
   * Spreads stops over several turns of the event loop, since tens of thousands of actors may stop
   * at once.
   */
  readonly ends: TurnQuota;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #throughput: number;
  readonly #turnMessages: number;
  #ready: Runnable[] = [];
  #current: Runnable | undefined = undefined;
  #isScheduled = false;
  /**
   * Messages since the dispatcher last yielded. Turns of the event loop for other reasons do not
   * reset it, so it may yield earlier than needed, but never later.
   */
  #handled = 0;
  readonly #timing: Timing;
  /** The value of `busyMs` at which the event loop gets its next turn. */
  #yieldsAt = TURN_MS;
  /** The value of `#handled` at the next look at the clock. */
  #looksAt = MESSAGES_PER_LOOK;
  readonly #slice: TimeSlice;
  readonly #resume = (): void => this.#beginTurn();
  /** Called with an actor before each of its `runMessages`, and with `undefined` afterwards. */
  onRun: ((runnable: Runnable | undefined) => void) | undefined = undefined;

  constructor(clock: Clock, limits: Limits, logger: Logger, timing: Timing) {
    this.#clock = clock;
    this.#timing = timing;
    this.#slice = new TimeSlice(clock);
    this.ends = new TurnQuota(clock, ENDS_PER_TURN);
    this.#logger = logger;
    this.#throughput = limits.throughput;
    this.#turnMessages = limits.turnMessages;
  }

  /** The actor that the dispatcher is running now. */
  get current(): Runnable | undefined {
    return this.#current;
  }

  /** Whether the work since the last turn of the event loop has used up its time. */
  get isOutOfTime(): boolean {
    return this.#timing.busyMs >= this.#yieldsAt;
  }

  /** Queues an actor to be run. The caller makes sure that nothing is scheduled twice. */
  schedule(runnable: Runnable): void {
    this.#ready.push(runnable);
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    runWithValues(undefined, this.#queueRun); // the run belongs to no single caller
  }

  /**
   * Counts a step of work that is no message: a spawn, or an item of a stream within this thread. A
   * long run of such steps could also keep I/O waiting, so they pause every few milliseconds.
   *
   * @returns Resolves when the work may go on; `undefined` if it need not wait.
   */
  countStep(): Promise<void> | undefined {
    const isSlow = this.isOutOfTime && !this.#timing.isResting;
    // Both pause only once the slice's own time is up. `step` reads the clock less often.
    return isSlow ? this.#slice.pause() : this.#slice.step();
  }

  readonly #queueRun = (): void => {
    if (this.#mustYield()) this.#clock.defer(this.#resume);
    else inMicrotask(this.#runAll);
  };

  #mustYield(): boolean {
    if (this.#handled >= this.#looksAt) {
      this.#looksAt = this.#handled + MESSAGES_PER_LOOK;
      if (this.#timing.delayMs > LATE_MS) this.#yieldsAt = 0;
    }
    return this.#handled >= this.#turnMessages || this.isOutOfTime;
  }

  #beginTurn(): void {
    this.#handled = 0;
    this.#looksAt = MESSAGES_PER_LOOK;
    this.#yieldsAt = this.#timing.busyMs + TURN_MS;
    this.#runAll();
  }

  readonly #runAll = (): void => {
    this.#runReady();
    this.#isScheduled = this.#ready.length > 0;
    if (this.#isScheduled) runWithValues(undefined, this.#queueRun);
  };

  #runReady(): void {
    const ready = this.#ready;
    for (let index = 0; index < ready.length; index++) {
      const runnable = ready[index] as Runnable; // exists: the index is below the length
      this.#current = runnable;
      this.onRun?.(runnable);
      try {
        this.#handled += runnable.runMessages(this.#throughput);
      } catch (error) {
        // A bug in this package. The other actors must still run.
        this.#logger.error("an actor's turn failed", { error });
      }
      this.#current = undefined;
      this.onRun?.(undefined);
      if (runnable.hasWork) ready.push(runnable);
      if (this.#mustYield()) {
        this.#ready = ready.slice(index + 1);
        return;
      }
    }
    // V8 frees the storage of an array whose length is set to 0, which takes 70 ns for each call.
    while (ready.length > 0) ready.pop();
  }
}
