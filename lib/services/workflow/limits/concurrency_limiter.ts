/**
 * The entity that enforces the option `concurrency` of one workflow. It queues the runs that want
 * to work, and grants each a slot when the limits allow it. A run's request for a slot is a
 * _ticket_, which the run returns when it no longer needs the slot.
 *
 * `SlotTable` keeps track of the tickets and picks the next ones. This file stores the changes,
 * sends the grants to the runs, and repeats the grants from time to time. A run that has vanished
 * declines its repeated grant, which frees its slot.
 *
 * Under an `overlap`, a ticket first passes `KeyLines`, which holds it back until its run has its
 * key. This file then also tells runs that a later one replaces them, and frees the keys of runs
 * that have vanished.
 *
 * The limiter is an entity of the runs' class, under a reserved key. So it shares the runs'
 * storage, hosts and backups, and it still empties its queue when a deploy has removed the limits.
 *
 * @module
 */

import { currentEnvelope } from "../../../actors/actor/current_call.ts";
import type { StoredMap } from "../../entity/stored_collections.ts";
import {
  attachBackgroundWork,
  type BackgroundWork,
  type EntityInstance,
} from "../../entity/workflow_support.ts";
import { RUN_VERSION_SINCE_0_3 } from "../journal/journal_format.ts";
import { Outbox, RESEND_MS } from "../messages/outbox.ts";
import type { WorkflowDefinition } from "../workflow_types.ts";
import { limitOfKey } from "./concurrency.ts";
import { firstClaim, KeyLines } from "./key_lines.ts";
import { callRunOf, confirmClaim, type LimitedWorkflow, sendChange } from "./limiter_calls.ts";
import { SlotTable } from "./slot_table.ts";
import { TicketStore } from "./ticket_store.ts";
import {
  nameOfTicket,
  type RunTicket,
  type RunTicketChange,
  type TicketAnswer,
} from "./tickets.ts";

/**
 * The fixed name of the stored timer and its method. The timer is set while any run holds or
 * requests a slot.
 */
const TIMER = "checkTickets";
/**
 * The period of the stored timer. A simulated test skips time only while no stored timer is due
 * within about 4 s, since a working run always has a timer that near (`run/lease.ts`). With a
 * shorter period, the limiter would look like such a run, and time could not be skipped.
 */
const CHECK_MS = RESEND_MS + 1_000;
/** The time between audits, which repeat all grants. An audit frees the slots of vanished runs. */
const AUDIT_MS = 60_000;
/**
 * The longest period of the timer while runs wait only for their keys, which may take weeks. The
 * period is as long as nothing has changed, so that a simulated test can skip those weeks.
 */
const MAX_QUIET_MS = 3_600_000;

/** Hands out the slots of one workflow, from `onStart` of its entity until `onStop`. */
export class ConcurrencyLimiter implements BackgroundWork {
  readonly #entity: EntityInstance;
  readonly #definition: WorkflowDefinition;
  readonly #workflow: LimitedWorkflow;
  readonly #map: StoredMap<unknown>;
  readonly #store: TicketStore;
  /** Sends each grant after its write, and repeats it until it is delivered. */
  readonly #outbox: Outbox;
  /** Removes the queue's numbers from the node's metrics and status when it is disposed of. */
  readonly #figures: Disposable;
  /**
   * The slot table; `undefined` until the first call loads it, and again after a failed call. Its
   * `held` has the tickets with a slot, and its `shares` counts the held and queued tickets.
   */
  #table: SlotTable | undefined = undefined;
  /** The wall time since which the longest-waiting run has been queued, for the metrics. */
  #oldestSince: number | undefined = undefined;
  /** The lines of the keys. They are loaded and discarded with the table. */
  #lines: KeyLines;
  /** Like `#oldestSince`, for the runs that wait for their keys, as of the last audit. */
  #oldestClaimSince = Infinity;
  #auditedAt = -Infinity;
  /** The wall time of the last change of a claim. */
  #changedAt: number;
  /** The wall time of the stored timer, if this instance has set it. */
  #timerAt = Infinity;
  #isStopped = false;

  constructor(tickets: StoredMap<unknown>, definition: WorkflowDefinition) {
    this.#entity = attachBackgroundWork(this);
    this.#definition = definition;
    this.#workflow = { services: this.#entity.services, workflow: definition.name };
    this.#map = tickets;
    this.#store = new TicketStore(tickets);
    this.#lines = new KeyLines(tickets);
    this.#changedAt = this.#entity.services.clock.wallTime();
    this.#outbox = new Outbox(this.#entity, () => {});
    this.#figures = this.#entity.services.addFigures(() => ({ workflows: [this.#queueFigures()] }));
  }

  /**
   * Keeps the limiter in memory while messages are on their way or runs are queued. It reports the
   * metrics of the queue, and each new instance would have to repeat all grants.
   */
  get isBusy(): boolean {
    return !this.#isStopped && (this.#outbox.isBusy || this.#queued > 0);
  }

  /** Applies the tickets without a claim that runs request or return, and answers each change. */
  async change(changes: readonly RunTicketChange[]): Promise<TicketAnswer[]> {
    await this.#update((table) => this.#apply(table, changes));
    return changes.map(({ ticket }) => this.#answer(ticket));
  }

  /** Like `change`, for tickets with a claim. */
  async changeClaims(changes: readonly RunTicketChange[]): Promise<TicketAnswer[]> {
    const { skipped } = await this.#update(async (table) => {
      const effects = await this.#lines.apply(changes);
      await this.#apply(table, effects.passed);
      for (const ticket of effects.replaced) this.#offer(ticket);
      this.#changedAt = this.#entity.services.clock.wallTime();
      return effects;
    });
    return changes.map(({ ticket }) => skipped.get(ticket) ?? this.#answer(ticket));
  }

  /** Reads the ticket of the run that has a key, if any. */
  async holderOf(key: string): Promise<RunTicket | undefined> {
    return (await firstClaim(this.#map, key))?.ticket;
  }

  /** Handles the stored timer: reads the limits again, and repeats the grants when that is due. */
  check(): Promise<void> {
    this.#timerAt = Infinity;
    return this.#update(async (table) => {
      const isAuditDue = this.#entity.services.clock.now() >= this.#auditedAt + AUDIT_MS;
      if (isAuditDue) await this.#audit(table);
      table.shares.reconsider();
      if (table.shares.queued > 0) this.#oldestSince = await this.#store.oldestSince();
    });
  }

  /** Is called when the entity moves to another node, or its node shuts down. */
  finish(): undefined {
    this.stop();
  }

  stop(): void {
    this.#isStopped = true;
    this.#outbox.stop();
    this.#figures[Symbol.dispose]();
  }

  /** How many runs wait for a slot or for their key. */
  get #queued(): number {
    return this.#table === undefined ? 0 : this.#table.shares.queued + this.#lines.waiting;
  }

  #answer(ticket: RunTicket): number {
    return this.#table?.held.has(nameOfTicket(ticket)) ? 0 : this.#queued;
  }

  async #apply(table: SlotTable, changes: readonly RunTicketChange[]): Promise<void> {
    await table.apply(changes);
    for (const { kind, ticket } of changes) {
      if (kind === "request") this.#oldestSince ??= ticket.since;
    }
  }

  /**
   * Changes the slot table in the current call, grants the free slots, and sends the grants after
   * the write.
   */
  async #update<R>(change: (table: SlotTable) => Promise<R>): Promise<R> {
    const entity = this.#entity;
    try {
      const table = this.#table ?? await this.#load();
      const result = await change(table);
      const granted = await table.grant(this.#definition.concurrency?.total ?? Infinity);
      const call = currentEnvelope();
      if (call?.isAbandoned) throw call.reason; // the entity would undo the call's changes
      // Keeps releases before 0.3.0, which have no limiter, from loading this entity as a run.
      entity.raiseVersion(RUN_VERSION_SINCE_0_3);
      if (table.shares.queued === 0) this.#oldestSince = undefined;
      if (this.#lines.waiting === 0) this.#oldestClaimSince = Infinity;
      this.#setTimer(table);
      for (const ticket of granted) this.#offer(ticket);
      this.#outbox.flush();
      return result;
    } catch (error) {
      this.#table = undefined;
      this.#timerAt = Infinity;
      this.#outbox.dropUnstored();
      throw error;
    }
  }

  #setTimer({ shares }: SlotTable): void {
    if (shares.held + this.#queued === 0) return;
    const now = this.#entity.services.clock.wallTime();
    const quietMs = Math.min(MAX_QUIET_MS, Math.max(AUDIT_MS, now - this.#changedAt));
    const at = now + (shares.held + shares.queued > 0 ? CHECK_MS : quietMs);
    if (at >= this.#timerAt) return;
    this.#entity.setTimer(TIMER, at);
    this.#timerAt = at;
  }

  async #load(): Promise<SlotTable> {
    const onMistake = (error: unknown) => {
      this.#entity.warn('a key has one slot, because "perKey" gives no number for it', { error });
    };
    const limitOf = (key: string) => limitOfKey(this.#definition.concurrency, key, onMistake);
    const [table, lines] = await Promise.all([
      SlotTable.load(this.#store, limitOf),
      KeyLines.load(this.#map),
    ]);
    this.#oldestSince = table.shares.queued > 0 ? await this.#store.oldestSince() : undefined;
    this.#table = table;
    this.#lines = lines;
    await this.#audit(table); // the last instance may have died before it sent a grant
    return table;
  }

  /**
   * Repeats the grant of each held slot, which a run declines if it does not want the slot. Also
   * repeats the replacements, and asks each run for whose key others wait whether it still exists.
   */
  async #audit({ held }: SlotTable): Promise<void> {
    this.#auditedAt = this.#entity.services.clock.now();
    for (const ticket of [...held.values(), ...this.#lines.replaced]) this.#offer(ticket);
    this.#oldestClaimSince = Infinity;
    for (const { holder, next } of await this.#lines.contested()) {
      this.#oldestClaimSince = Math.min(this.#oldestClaimSince, next.since);
      this.#outbox.put(`key ${holder.key}`, async () => {
        await confirmClaim(this.#workflow, holder);
        return "delivered";
      });
    }
  }

  /**
   * Tells a run that it is replaced or has its slot, whichever holds when the message is sent.
   * Frees the slot again if the run declines it, and also the key if the run has no claim.
   */
  #offer(ticket: RunTicket): void {
    const workflow = this.#workflow;
    const name = nameOfTicket(ticket);
    this.#outbox.put(name, async () => {
      const successor = this.#lines.successorOf(ticket);
      if (successor !== undefined) {
        if (!await confirmClaim(workflow, successor)) return "later";
        await callRunOf(workflow, ticket, "replace", { ticket, by: successor.id });
      }
      if (this.#table?.held.has(name) === false) return "delivered";
      if (await callRunOf(workflow, ticket, "grant")) return "delivered";
      if (ticket.claim === undefined || await confirmClaim(workflow, ticket)) {
        await sendChange(workflow, { kind: "return", ticket });
      }
      return "delivered";
    });
  }

  #queueFigures() {
    const now = this.#entity.services.clock.wallTime();
    const { held = 0 } = this.#table?.shares ?? {};
    const oldestMs = Math.max(0, now - Math.min(this.#oldestSince ?? now, this.#oldestClaimSince));
    return { name: this.#definition.name, held, queued: this.#queued, oldestMs };
  }
}
