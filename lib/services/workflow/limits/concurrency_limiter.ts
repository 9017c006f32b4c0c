/**
 * The entity that enforces the option `concurrency` of one workflow. It queues the runs that want
 * to work, and grants each a slot when the limits allow it. A run's request for a slot is a
 * _ticket_, which the run returns when it no longer needs the slot.
 *
 * `SlotTable` keeps track of the tickets and picks the next ones. This file stores the changes,
 * sends the grants to the runs, and repeats the grants from time to time. A run that has vanished
 * declines its repeated grant, which frees its slot.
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
import { callInBatch, callRun } from "../messages/run_calls.ts";
import type { WorkflowDefinition } from "../workflow_types.ts";
import { limitOfKey } from "./concurrency.ts";
import { SlotTable } from "./slot_table.ts";
import { TicketStore } from "./ticket_store.ts";
import { nameOfTicket, type RunTicket, type RunTicketChange } from "./tickets.ts";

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

/** Hands out the slots of one workflow, from `onStart` of its entity until `onStop`. */
export class ConcurrencyLimiter implements BackgroundWork {
  readonly #entity: EntityInstance;
  readonly #definition: WorkflowDefinition;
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
  #auditedAt = -Infinity;
  #hasTimer = false;
  #isStopped = false;

  constructor(tickets: StoredMap<unknown>, definition: WorkflowDefinition) {
    this.#entity = attachBackgroundWork(this);
    this.#definition = definition;
    this.#store = new TicketStore(tickets);
    this.#outbox = new Outbox(this.#entity, () => {});
    this.#figures = this.#entity.services.addFigures(() => ({ workflows: [this.#queueFigures()] }));
  }

  /**
   * Keeps the limiter in memory while messages are on their way or runs are queued. It reports the
   * metrics of the queue, and each new instance would have to repeat all grants.
   */
  get isBusy(): boolean {
    return !this.#isStopped && (this.#outbox.isBusy || (this.#table?.shares.queued ?? 0) > 0);
  }

  /**
   * Applies the tickets that runs request or return.
   *
   * @returns For each change, the number of queued runs, or 0 if its ticket holds a slot.
   */
  async change(changes: readonly RunTicketChange[]): Promise<number[]> {
    await this.#update(async (table) => {
      await table.apply(changes);
      for (const { kind, ticket } of changes) {
        if (kind === "request") this.#oldestSince ??= ticket.since;
      }
    });
    const { held, shares } = this.#table as SlotTable; // the update has loaded it
    return changes.map(({ ticket }) => held.has(nameOfTicket(ticket)) ? 0 : shares.queued);
  }

  /** Handles the stored timer: reads the limits again, and repeats the grants when that is due. */
  check(): Promise<void> {
    this.#hasTimer = false;
    return this.#update(async (table) => {
      const isAuditDue = this.#entity.services.clock.now() >= this.#auditedAt + AUDIT_MS;
      if (isAuditDue) this.#audit(table);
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

  /**
   * Changes the slot table in the current call, grants the free slots, and sends the grants after
   * the write.
   */
  async #update(change: (table: SlotTable) => Promise<void>): Promise<void> {
    const entity = this.#entity;
    try {
      const table = this.#table ?? await this.#load();
      await change(table);
      const granted = await table.grant(this.#definition.concurrency?.total ?? Infinity);
      const call = currentEnvelope();
      if (call?.isAbandoned) throw call.reason; // the entity would undo the call's changes
      // Keeps releases before 0.3.0, which have no limiter, from loading this entity as a run.
      entity.raiseVersion(RUN_VERSION_SINCE_0_3);
      if (table.shares.queued === 0) this.#oldestSince = undefined;
      if (!this.#hasTimer && table.shares.held + table.shares.queued > 0) {
        entity.setTimer(TIMER, entity.services.clock.wallTime() + CHECK_MS);
        this.#hasTimer = true;
      }
      for (const ticket of granted) this.#offer(ticket);
      this.#outbox.flush();
    } catch (error) {
      this.#table = undefined;
      this.#outbox.dropUnstored();
      throw error;
    }
  }

  async #load(): Promise<SlotTable> {
    const onMistake = (error: unknown) => {
      this.#entity.warn('a key has one slot, because "perKey" gives no number for it', { error });
    };
    const limitOf = (key: string) => limitOfKey(this.#definition.concurrency, key, onMistake);
    const table = await SlotTable.load(this.#store, limitOf);
    this.#oldestSince = table.shares.queued > 0 ? await this.#store.oldestSince() : undefined;
    this.#table = table;
    this.#audit(table); // the last instance may have died before it sent a grant
    return table;
  }

  /** Repeats the grant of each held slot. A run that does not want its slot declines the grant. */
  #audit({ held }: SlotTable): void {
    this.#auditedAt = this.#entity.services.clock.now();
    for (const ticket of held.values()) this.#offer(ticket);
  }

  /** Sends a grant to a run, and frees the slot again if the run declines it. */
  #offer(ticket: RunTicket): void {
    const { services, key } = this.#entity;
    const { name: workflow } = this.#definition;
    const name = nameOfTicket(ticket);
    const grant = { to: { workflow, id: ticket.id }, method: "grant", argument: ticket };
    const change: RunTicketChange = { kind: "return", ticket };
    const giveBack = { to: { workflow, id: key }, method: "changeTickets", argument: change };
    this.#outbox.put(name, async () => {
      if (this.#table?.held.has(name) === false) return "delivered";
      if (!await callRun<boolean>(services, grant)) await callInBatch(services, giveBack);
      return "delivered";
    });
  }

  #queueFigures() {
    const now = this.#entity.services.clock.wallTime();
    const { held = 0, queued = 0 } = this.#table?.shares ?? {};
    const oldestMs = Math.max(0, now - (this.#oldestSince ?? now));
    return { name: this.#definition.name, held, queued, oldestMs };
  }
}
