/**
 * The limiter: the entity that enforces the option `concurrency` of one workflow. It queues the
 * runs that want to work, and grants each a _slot_ when the limits allow it.
 *
 * The limiter is an entity of the runs' class, under a reserved key. So it shares the runs'
 * storage, hosts and backups, and it still empties its queue when a deploy has removed the limits.
 *
 * A slot is the permission to work, and a _ticket_ is a run's request for one. The _book_ has the
 * tickets that hold a slot, and the `shares`: how many are held and queued for each concurrency
 * key.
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
 * The period of the stored timer. It is longer than a lease, so a simulation can still skip time.
 */
const CHECK_MS = RESEND_MS + 1_000;
/** The time between audits, which repeat all grants. An audit frees the slots of vanished runs. */
const AUDIT_MS = 60_000;

/** Hands out the slots of one workflow, from `onStart` of its entity until `onStop`. */
export class ConcurrencyLimiter implements BackgroundWork {
  readonly #entity: EntityInstance;
  readonly #definition: WorkflowDefinition;
  readonly #store: TicketStore;
  readonly #outbox: Outbox;
  readonly #figures: Disposable;
  #book: SlotTable | undefined = undefined;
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
   * The limiter stays awake while runs are queued: it reports metrics, and waking repeats all
   * grants.
   */
  get isBusy(): boolean {
    return !this.#isStopped && (this.#outbox.isBusy || (this.#book?.shares.queued ?? 0) > 0);
  }

  /**
   * Applies the tickets that runs request or return.
   *
   * @returns For each change, the number of queued runs, or 0 if its ticket holds a slot.
   */
  async change(changes: readonly RunTicketChange[]): Promise<number[]> {
    await this.#update(async (book) => {
      await book.apply(changes);
      for (const { kind, ticket } of changes) {
        if (kind === "request") this.#oldestSince ??= ticket.since;
      }
    });
    const { held, shares } = this.#book as SlotTable; // the update has loaded it
    return changes.map(({ ticket }) => held.has(nameOfTicket(ticket)) ? 0 : shares.queued);
  }

  /** Handles the stored timer: reads the limits again, and repeats the grants when that is due. */
  check(): Promise<void> {
    this.#hasTimer = false;
    return this.#update(async (book) => {
      const isAuditDue = this.#entity.services.clock.now() >= this.#auditedAt + AUDIT_MS;
      if (isAuditDue) this.#audit(book);
      book.shares.reconsider();
      if (book.shares.queued > 0) this.#oldestSince = await this.#store.oldestSince();
    });
  }

  finish(): undefined {
    this.stop();
  }

  stop(): void {
    this.#isStopped = true;
    this.#outbox.stop();
    this.#figures[Symbol.dispose]();
  }

  /**
   * Changes the book in the current call, grants the free slots, and sends the grants after the
   * write.
   */
  async #update(change: (book: SlotTable) => Promise<void>): Promise<void> {
    const entity = this.#entity;
    try {
      const book = this.#book ?? await this.#load();
      await change(book);
      const granted = await book.grant(this.#definition.concurrency?.total ?? Infinity);
      const call = currentEnvelope();
      if (call?.isAbandoned) throw call.reason; // the entity would undo the call's changes
      entity.raiseVersion(RUN_VERSION_SINCE_0_3);
      if (book.shares.queued === 0) this.#oldestSince = undefined;
      if (!this.#hasTimer && book.shares.held + book.shares.queued > 0) {
        entity.setTimer(TIMER, entity.services.clock.wallTime() + CHECK_MS);
        this.#hasTimer = true;
      }
      for (const ticket of granted) this.#offer(ticket);
      this.#outbox.flush();
    } catch (error) {
      this.#book = undefined;
      this.#outbox.dropUnstored();
      throw error;
    }
  }

  async #load(): Promise<SlotTable> {
    const onMistake = (error: unknown) => {
      this.#entity.warn('a key has one slot, because "perKey" gives no number for it', { error });
    };
    const limitOf = (key: string) => limitOfKey(this.#definition.concurrency, key, onMistake);
    const book = await SlotTable.load(this.#store, limitOf);
    this.#oldestSince = book.shares.queued > 0 ? await this.#store.oldestSince() : undefined;
    this.#book = book;
    this.#audit(book); // the last instance may have died before it sent a grant
    return book;
  }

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
      if (this.#book?.held.has(name) === false) return "delivered";
      if (!await callRun<boolean>(services, grant)) await callInBatch(services, giveBack);
      return "delivered";
    });
  }

  #queueFigures() {
    const now = this.#entity.services.clock.wallTime();
    const { held = 0, queued = 0 } = this.#book?.shares ?? {};
    const oldestMs = Math.max(0, now - (this.#oldestSince ?? now));
    return { name: this.#definition.name, held, queued, oldestMs };
  }
}
