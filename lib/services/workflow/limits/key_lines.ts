/**
 * Tracks which run has each concurrency key, under an `overlap` other than `"allow"`. Only the
 * tickets of that run, the _holder_, reach the limiter's `SlotTable`. The tickets of the other runs
 * wait in the key's _line_, in the order of their arrival, and so take no slot.
 *
 * A holder loses its key only after it has stored that it has ended. So two runs never have one
 * key. A late copy of a request brings back a claim that its run has given up. That claim is
 * removed when its turn comes, or before it costs another run its turn: the limiter then asks the
 * run, and returns the ticket with `isOver` if the run denies it (`confirmClaim` in `tickets.ts`).
 *
 * A ticket's `uid` is the random id of its run's start, and `number` counts that run's tickets. In
 * a `SlotTable`, any change of a ticket also frees the slot of the one with the number before.
 *
 * A run with `"latest"` or `"replace"` is a _rival_, and the last rival of a key replaces the
 * others. With `"replace"` it also replaces the holder, which keeps its key until it has cleaned
 * up. A holder with either value may also keep its key after its end, for a retry, until it is told
 * that another run waits; see `keepsKeyForRetry` in `run_slot.ts`.
 *
 * The limiter's stored map has these entries beside those of `slot_table.ts`:
 *
 * ```text
 * holder/<key>     the ticket with which a run has got the key; read on demand
 * rival/<uid>      the first ticket of a rival, until the run returns it
 * lines/…          the waiting tickets, in the layout of `slot_table.ts`
 * ```
 */

import type { StoredMap } from "../../entity/stored_collections.ts";
import { SlotTable, TicketStore } from "./slot_table.ts";
import { isReplacing, mayKeepKey, type RunTicket, type RunTicketChange } from "./tickets.ts";

/** The first ticket of a run with `"latest"` or `"replace"`. `order` sorts those of one key. */
type Rival = RunTicket & { readonly order: number };

/** What follows from a list of changes. */
export interface LineEffects {
  /** The changes for the table of the slots, in order. */
  readonly passed: RunTicketChange[];
  /** The tickets whose runs a later one replaces. The limiter tells those runs. */
  readonly replaced: RunTicket[];
  /** The requests with `"skip"` that have found their key taken, and its holder. */
  readonly skipped: Map<RunTicket, RunTicket>;
}

/**
 * Whether a change shows that the claim of a key's holder has ended. `claim` is the `number` of the
 * claim's first ticket, and a run numbers its tickets upwards. So a later ticket with another claim
 * shows that the run has ended and was retried.
 */
export function endsClaim(holder: RunTicket, { ticket, isOver }: RunTicketChange): boolean {
  if (holder.uid !== ticket.uid) return false;
  // The request of a retry may have replaced the message about the run's end.
  return holder.claim === ticket.claim ? isOver === true : holder.number < ticket.number;
}

/**
 * Decides about a change, once a holder whose claim it ends has been succeeded.
 *
 * - `"take"`: the run gets the free key.
 * - `"pass"`: the change concerns only the slot of the holder.
 * - `"skip"`: the run is told who has its key, and nothing is stored.
 * - `"line"`: the ticket enters or leaves the line.
 */
export function decideClaim(
  holder: RunTicket | undefined,
  { kind, ticket }: RunTicketChange,
): "take" | "pass" | "skip" | "line" {
  if (holder === undefined) return kind === "request" ? "take" : "pass";
  if (holder.uid === ticket.uid && holder.claim === ticket.claim) return "pass";
  return kind === "request" && ticket.overlap === "skip" ? "skip" : "line";
}

/** Reads the ticket with which a run has got a key; `undefined` if the key is free. */
export function holderOf(map: StoredMap<unknown>, key: string): Promise<RunTicket | undefined> {
  return map.get(holderName(key)) as Promise<RunTicket | undefined>; // as `KeyLines` has set it
}

/** The holders and lines of all keys. Like a `SlotTable`, it is discarded after a failed call. */
export class KeyLines {
  /** The waiting tickets, in a table that grants none by itself. */
  readonly waiting: SlotTable;
  readonly #map: StoredMap<unknown>;
  /** The rivals of each key, the oldest first. The last one replaces the others. */
  readonly #rivals: Map<string, Rival[]>;

  static async load(map: StoredMap<unknown>): Promise<KeyLines> {
    const [waiting, rivals] = await Promise.all([
      SlotTable.load(new TicketStore(map, "lines/"), () => 0),
      Array.fromAsync(map.entries({ prefix: "rival/" }), ([, one]) => one as Rival), // as set below
    ]);
    return new KeyLines(map, waiting, rivals.sort((one, other) => one.order - other.order));
  }

  constructor(map: StoredMap<unknown>, waiting: SlotTable, rivals: readonly Rival[]) {
    this.#map = map;
    this.waiting = waiting;
    this.#rivals = Map.groupBy(rivals, ({ key }) => key);
  }

  /** The rivals that are to be replaced, and have not returned their tickets yet. */
  get replaced(): RunTicket[] {
    return [...this.#rivals.values()].flatMap((rivals) => rivals.slice(0, -1));
  }

  /**
   * The ticket of the later run that replaces a rival or a holder, if any. A run that has begun
   * decides for itself whether it gives way: it does if it has ended, or both have `"replace"`.
   */
  successorOf({ key, uid, overlap }: RunTicket): RunTicket | undefined {
    const last = this.#rivals.get(key)?.at(-1);
    if (last === undefined || last.uid === uid) return undefined;
    return last.overlap === "replace" || isReplacing(overlap) ? last : undefined;
  }

  /** Whether to tell a holder: a later run replaces it, or it may have ended with its key. */
  isInTheWay(holder: RunTicket): boolean {
    if (this.successorOf(holder)?.overlap === "replace") return true;
    return mayKeepKey(holder) && this.waiting.shares.queuedOf(holder.key) > 0;
  }

  /**
   * Applies the changes of tickets in order. A repeated change has no effect.
   *
   * A ticket without a claim concerns only the slots. Its run was started without an `overlap`.
   *
   * The limiter makes one such call at a time, in a transaction that stores the changes of the map.
   */
  async apply(changes: readonly RunTicketChange[]): Promise<LineEffects> {
    const { plain = [], claimed = [] } = Object.groupBy(
      changes,
      ({ ticket }) => ticket.claim === undefined ? "plain" : "claimed",
    );
    const effects: LineEffects = { passed: plain, replaced: [], skipped: new Map() };
    if (claimed.length === 0) return effects;
    const byKey = Map.groupBy(claimed, ({ ticket }) => ticket.key);
    // The keys interleave. `waiting` keeps its tickets and counts by key, so they do not interfere.
    const applying = Array.from(byKey, ([key, ofKey]) => this.#applyToKey(key, ofKey, effects));
    // If one key fails, no other may go on changing the map after the call has been rolled back.
    await Promise.allSettled(applying);
    await Promise.all(applying);
    await this.waiting.grant(0); // stores its counts
    return effects;
  }

  async #applyToKey(key: string, changes: RunTicketChange[], effects: LineEffects): Promise<void> {
    const stored = await holderOf(this.#map, key);
    const lined: RunTicketChange[] = [];
    const successor = stored && this.successorOf(stored);
    let holder = stored;
    for (const change of changes) {
      const { kind, ticket } = change;
      if (holder !== undefined && endsClaim(holder, change)) {
        await this.waiting.apply(lined.splice(0));
        holder = await this.waiting.takeFirst(key);
        // This precedes the return, so that the key keeps its turn under `total`.
        if (holder !== undefined) effects.passed.push({ kind: "request", ticket: holder });
        // The request of a retry that has to wait would not free the slot of its previous ticket.
        if (kind === "request") effects.passed.push({ kind: "return", ticket });
      }
      const decision = decideClaim(holder, change);
      if (decision === "take") holder = ticket;
      if (decision === "line") lined.push(change);
      if (decision === "skip") effects.skipped.set(ticket, holder as RunTicket); // it has one
      if (kind === "return" || ["take", "pass"].includes(decision)) effects.passed.push(change);
      if (kind === "return" || !isReplacing(ticket.overlap)) this.#dropRival(ticket);
      else if (decision !== "pass") this.#addRival(ticket, effects);
    }
    await this.waiting.apply(lined);
    const next = holder && this.successorOf(holder);
    // A holder is told again only if it or its successor changes, or if it may have ended.
    const isNews = holder !== stored || next !== successor ||
      changes.some(({ kind, ticket }) => ticket.uid === holder?.uid && kind === "return") ||
      (next === undefined && lined.length > 0);
    if (holder && isNews && this.isInTheWay(holder)) effects.replaced.push(holder);
    if (holder === stored) return;
    if (holder === undefined) this.#map.delete(holderName(key));
    else this.#map.set(holderName(key), holder);
  }

  #addRival(ticket: RunTicket, effects: LineEffects): void {
    const rivals = this.#rivals.get(ticket.key) ?? [];
    if (rivals.some(({ uid }) => uid === ticket.uid)) return;
    const rival = { ...ticket, order: (rivals.at(-1)?.order ?? 0) + 1 };
    effects.replaced.push(...rivals.slice(-1));
    rivals.push(rival);
    this.#rivals.set(ticket.key, rivals);
    this.#map.set(`rival/${ticket.uid}`, rival);
  }

  #dropRival({ key, uid }: RunTicket): void {
    const rivals = this.#rivals.get(key) ?? [];
    const index = rivals.findIndex((rival) => rival.uid === uid);
    if (index < 0) return;
    rivals.splice(index, 1);
    if (rivals.length === 0) this.#rivals.delete(key);
    this.#map.delete(`rival/${uid}`);
  }
}

function holderName(key: string): string {
  return `holder/${JSON.stringify(key)}`;
}
