/**
 * The calls that wait to be sent because their link, the connection to another node or thread, is
 * full.
 *
 * They are stored encoded, so their senders may change the arguments, and their size is known. They
 * are stored outside the connection, so they can be cancelled, and answers and gossip can overtake
 * them.
 *
 * `body_writer.ts` adds the calls, and the `Link` has them sent when there is room again. A new
 * call is refused once the backlog has reached `maxPendingCalls` or `maxHeldBytes`.
 *
 * @module
 */

import { PulsingRuntimeError } from "../../base/errors.ts";
import type { Limits } from "../../base/limits.ts";
import type { BulkSender, BulkTransfer } from "./bulk/sender.ts";
import type { Outbox } from "./frames/outbox.ts";

/** An encoded ask or tell that has not been sent yet. */
export interface EncodedCall {
  /** The actor that it is for. */
  readonly target: string;
  readonly bytes: number;
  readonly isLarge: boolean;
  /** Sends it; returns the rest of a large one. */
  send(): BulkTransfer | undefined;
}

/**
 * A handle for a call in the backlog. The sender keeps the handle until the answer arrives, so it
 * does not refer to the call's bytes once they are sent.
 */
class BacklogTicket implements BulkTransfer {
  isWithheld = true;
  /** The rest of a large call that has left the backlog. */
  rest: BulkTransfer | undefined = undefined;
  readonly #onSettled: ((isSent: boolean) => void)[] = [];
  readonly #withdraw: (ticket: BacklogTicket) => void;

  constructor(withdraw: (ticket: BacklogTicket) => void) {
    this.#withdraw = withdraw;
  }

  whenSettled(callback: (isSent: boolean) => void): void {
    this.#onSettled.push(callback);
  }

  drop(): void {
    if (this.isWithheld) this.#withdraw(this);
    else this.rest?.drop();
  }

  settle(isSent: boolean): void {
    for (const callback of this.#onSettled.splice(0)) callback(isSent);
  }
}

/**
 * Keeps the calls for which a link has no room, and sends them in their order.
 *
 * A small call is one frame in the outbox, the link's write buffer. A large one is sent in chunks
 * by `bulk/sender.ts`. Small and large calls each have `limits.outboxCapacityBytes` of room. A
 * small call bypasses the backlog if there is room for it and no call to its actor waits.
 */
export class Backlog {
  readonly #outbox: Outbox;
  readonly #bulk: BulkSender;
  readonly #limits: Limits;
  /**
   * The number of buffered bytes below which small calls resume. At or above it, a drain event is
   * certain to come.
   */
  readonly #resumeBytes: number;
  readonly #calls = new Map<BacklogTicket, EncodedCall>();
  /** The number of waiting calls for each actor. */
  readonly #targets = new Map<string, number>();
  readonly #onEmpty: (() => void)[] = [];
  #bytes = 0;
  /** The number of large calls that have left the backlog and are being sent. */
  #leaving = 0;
  #isScheduled = false;

  constructor(outbox: Outbox, bulk: BulkSender, limits: Limits) {
    this.#outbox = outbox;
    this.#bulk = bulk;
    this.#limits = limits;
    this.#resumeBytes = Math.max(limits.outboxHighWaterBytes, limits.outboxCapacityBytes / 2);
  }

  /** The number of calls that wait. */
  get size(): number {
    return this.#calls.size;
  }

  /**
   * Whether a small call has to wait; asked after its frame was written to the outbox, so its own
   * bytes count too.
   */
  holdsSmall(target: string): boolean {
    const { frameBytes } = this.#outbox;
    if (this.#calls.size === 0) return frameBytes >= this.#limits.outboxCapacityBytes;
    return frameBytes >= this.#resumeBytes || this.#targets.has(target);
  }

  /** Whether a large call has to wait. */
  holdsLarge(): boolean {
    return this.#calls.size > 0 || this.#isBulkFull;
  }

  /** Returns the error for a new call if the backlog is full. */
  refusal(): PulsingRuntimeError | undefined {
    const { maxPendingCalls, maxHeldBytes } = this.#limits;
    if (this.#calls.size >= maxPendingCalls) {
      return limitReached("maxPendingCalls", maxPendingCalls);
    }
    return this.#bytes >= maxHeldBytes ? limitReached("maxHeldBytes", maxHeldBytes) : undefined;
  }

  /** Adds a call for which there is no {@link Backlog.refusal}. */
  add(call: EncodedCall): BulkTransfer {
    if (this.#calls.size === 0) this.#pumpSoon();
    const ticket = new BacklogTicket(this.#withdraw);
    this.#calls.set(ticket, call);
    this.#count(call, 1);
    return ticket;
  }

  /** Sends the oldest calls while there is room; called after each write and drain. */
  pump(): void {
    if (this.#calls.size === 0 && this.#onEmpty.length === 0) return;
    for (const [ticket, call] of this.#calls) {
      if (!this.#hasRoomFor(call)) return;
      this.#send(ticket, call);
    }
    for (const callback of this.#onEmpty.splice(0)) callback();
  }

  /** Calls back once, when no call waits, and after the callbacks that were given before. */
  whenEmpty(callback: () => void): void {
    if (this.#calls.size === 0 && this.#onEmpty.length === 0) callback();
    else this.#onEmpty.push(callback);
  }

  /** Gives up all calls because the link is gone. */
  close(): void {
    this.#onEmpty.length = 0;
    for (const ticket of this.#calls.keys()) this.#withdraw(ticket);
  }

  get #isBulkFull(): boolean {
    return this.#bulk.queuedBytes >= this.#limits.outboxCapacityBytes;
  }

  #hasRoomFor({ isLarge }: EncodedCall): boolean {
    if (!isLarge) return this.#outbox.frameBytes < this.#resumeBytes;
    // One large call may always be in progress. Otherwise large answers could take all the room
    // forever.
    return this.#leaving === 0 || !this.#isBulkFull;
  }

  #send(ticket: BacklogTicket, call: EncodedCall): void {
    this.#calls.delete(ticket);
    this.#count(call, -1);
    ticket.isWithheld = false;
    ticket.rest = call.send();
    if (ticket.rest === undefined) return ticket.settle(true);
    this.#leaving++;
    ticket.rest.whenSettled((isSent) => {
      this.#leaving--;
      this.#pumpSoon();
      ticket.settle(isSent);
    });
  }

  readonly #withdraw = (ticket: BacklogTicket): void => {
    const call = this.#calls.get(ticket);
    if (call === undefined) return;
    this.#calls.delete(ticket);
    this.#count(call, -1);
    this.#pumpSoon();
    ticket.settle(false);
  };

  #count({ target, bytes }: EncodedCall, change: 1 | -1): void {
    this.#bytes += change * bytes;
    const count = (this.#targets.get(target) ?? 0) + change;
    if (count === 0) this.#targets.delete(target);
    else this.#targets.set(target, count);
  }

  /** Calls `pump` later, since the caller may be in the middle of a frame or a chunk. */
  #pumpSoon(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    queueMicrotask(() => {
      this.#isScheduled = false;
      this.pump();
    });
  }
}

function limitReached(limit: keyof Limits, value: number): PulsingRuntimeError {
  return new PulsingRuntimeError(
    `Cannot send message: the messages queued on the link have reached the limit "${limit}" ` +
      `of ${value}, await earlier ones first`,
    { kind: "limit-exceeded", retryable: true },
  );
}
