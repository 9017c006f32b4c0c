/**
 * Decides which run has each concurrency key, under an `overlap` other than `"allow"`. Each key has
 * a _line_ of claims in the order of their arrival, and the first one has the key. Only its tickets
 * reach the `SlotTable`, so the others take no slot.
 *
 * A claim leaves its line only after its run has stored that it has ended. So two runs never have
 * one key. A late copy of a request puts a claim back that its run has given up. It is removed when
 * it is first, or before it costs another run its turn; see `confirmClaim` in `limiter_calls.ts`.
 *
 * A line is a linked list in the limiter's stored map. Each change reads and writes a few entries
 * by name, however long the line is and however many keys there are:
 *
 * ```text
 * line/<key>              the first and the last claim of a key
 * claim/<uid>/<claim>     the latest ticket of a claim, and its neighbours
 * waiting/<key>           how many claims are behind the first one, if any
 * rival/<uid>             the first ticket of a run with "latest", until it is returned
 * ```
 *
 * @module
 */

import type { StoredMap } from "../../entity/stored_collections.ts";
import type { RunTicket, RunTicketChange } from "./tickets.ts";

/** The part of a stored map that the lines use. */
export type LineStore = Pick<StoredMap<unknown>, "get" | "set" | "delete" | "entries">;

/** The names of the claims at both ends of a line. This and the next two types are stored. */
interface Line {
  readonly first: string;
  readonly last: string;
}

interface Claim {
  readonly ticket: RunTicket;
  readonly before: string | undefined;
  readonly after: string | undefined;
}

interface Rival {
  readonly ticket: RunTicket;
  /** Orders the rivals of one key. */
  readonly order: number;
}

/** What follows from a list of changes. */
export interface LineEffects {
  /** The changes for the `SlotTable`, in order. */
  readonly passed: RunTicketChange[];
  /** The tickets whose runs a later one replaces. */
  readonly replaced: RunTicket[];
  /** The requests with `"skip"` that have found their key taken, and who has it. */
  readonly skipped: Map<RunTicket, RunTicket>;
}

/**
 * The lines of all keys. Only `waiting/` and `rival/` are in memory. They mirror the store, so the
 * limiter has to discard this object when a failed call rolls the store back.
 */
export class KeyLines {
  /** How many runs wait for their key. */
  waiting = 0;
  readonly #store: LineStore;
  readonly #waiting = new Map<string, number>();
  /** The rivals of each key, the oldest first. The last one replaces the others. */
  readonly #rivals = new Map<string, Rival[]>();
  /** The entries that the current `apply` has read or changed. */
  readonly #entries = new Map<string, unknown>();
  readonly #changed = new Set<string>();

  static async load(store: LineStore): Promise<KeyLines> {
    const lines = new KeyLines(store);
    const read = (prefix: string) => Array.fromAsync(store.entries({ prefix }));
    const [counts, stored] = await Promise.all([read("waiting/"), read("rival/")]);
    for (const [name, count] of counts) {
      lines.#count(JSON.parse(name.slice("waiting/".length)), Number(count));
    }
    const rivals = stored.map(([, rival]) => rival as Rival); // as `#addRival` has set them
    for (const rival of rivals.sort((one, other) => one.order - other.order)) {
      lines.#rivalsOf(rival.ticket.key).push(rival);
    }
    return lines;
  }

  constructor(store: LineStore) {
    this.#store = store;
  }

  /** The tickets whose runs are to be replaced, and have not returned them yet. */
  get replaced(): RunTicket[] {
    return [...this.#rivals.values()].flatMap((all) => all.slice(0, -1).map((one) => one.ticket));
  }

  /** The ticket of the later run that replaces this one, if any. */
  successorOf({ key, uid }: RunTicket): RunTicket | undefined {
    const rivals = this.#rivals.get(key) ?? [];
    const last = rivals.at(-1)?.ticket;
    return last?.uid !== uid && rivals.some(({ ticket }) => ticket.uid === uid) ? last : undefined;
  }

  /** Reads the first two tickets of each line in which a run waits. */
  contested(): Promise<{ holder: RunTicket; next: RunTicket }[]> {
    return Promise.all(Array.from(this.#waiting.keys(), async (key) => {
      const { ticket: holder, after } = await firstClaim(this.#store, key) as Claim; // one waits
      const { ticket: next } = await this.#store.get(`${after}`) as Claim;
      return { holder, next };
    }));
  }

  /** Applies the changes of tickets with a claim in order. A repeated change has no effect. */
  async apply(changes: readonly RunTicketChange[]): Promise<LineEffects> {
    const effects: LineEffects = { passed: [], replaced: [], skipped: new Map() };
    const names = changes.flatMap(({ ticket }) => [lineName(ticket.key), claimName(ticket)]);
    await Promise.all(Array.from(new Set(names), (name) => this.#get(name)));
    const byKey = Map.groupBy(changes, ({ ticket }) => ticket.key);
    await Promise.all(Array.from(byKey.values(), async (ofKey) => {
      for (const change of ofKey) {
        if (change.kind === "request") await this.#request(change.ticket, effects);
        else await this.#return(change, effects);
      }
    }));
    for (const name of this.#changed) {
      const value = this.#entries.get(name);
      if (value === undefined) this.#store.delete(name);
      else this.#store.set(name, value);
    }
    this.#changed.clear();
    this.#entries.clear();
    return effects;
  }

  async #request(ticket: RunTicket, effects: LineEffects): Promise<void> {
    const name = claimName(ticket);
    const line = await this.#get<Line>(lineName(ticket.key));
    const first = line && (await this.#claim(line.first)).ticket;
    if (first?.uid === ticket.uid && line?.first !== name && first.number < ticket.number) {
      // The run is retried, and this request has replaced the message about its end.
      const previous = { ...first, number: ticket.number - 1 };
      await this.#return({ kind: "return", ticket: previous, isOver: true }, effects);
      return await this.#request(ticket, effects);
    }
    if (ticket.number > 1) this.#dropRival(ticket);
    if (await this.#get(name) === undefined) {
      if (first !== undefined && ticket.overlap === "skip") {
        effects.skipped.set(ticket, first);
        return;
      }
      await this.#append(ticket, line);
      if (ticket.overlap === "latest") this.#addRival(ticket, effects);
    }
    if (line === undefined || line.first === name) effects.passed.push({ kind: "request", ticket });
    // After an import, a run may have gone on with a key that its limiter has given to another.
    else if ((await this.#claim(name)).ticket.number < ticket.number) {
      await this.#edit(name, { ticket });
    }
  }

  async #return(change: RunTicketChange, effects: LineEffects): Promise<void> {
    const { ticket, isOver } = change;
    const claim = isOver ? await this.#get<Claim>(claimName(ticket)) : undefined;
    this.#dropRival(ticket);
    if (claim !== undefined) await this.#remove(claim);
    if (claim?.after !== undefined && claim.before === undefined) {
      effects.passed.push({ kind: "request", ticket: (await this.#claim(claim.after)).ticket });
    }
    // This comes second, so that a key whose queued run is replaced keeps its turn under `total`.
    effects.passed.push(change);
  }

  async #append(ticket: RunTicket, line: Line | undefined): Promise<void> {
    const name = claimName(ticket);
    this.#set(name, { ticket, before: line?.last, after: undefined } satisfies Claim);
    this.#set(lineName(ticket.key), { first: line?.first ?? name, last: name } satisfies Line);
    if (line === undefined) return;
    await this.#edit(line.last, { after: name });
    this.#addWaiting(ticket.key, 1);
  }

  async #remove({ ticket, before, after }: Claim): Promise<void> {
    const name = lineName(ticket.key);
    const line = await this.#get(name) as Line; // it has this claim
    const first = before === undefined ? after : line.first;
    this.#set(claimName(ticket), undefined);
    this.#set(name, first && { first, last: after === undefined ? before : line.last });
    if (before !== undefined) await this.#edit(before, { after });
    if (after !== undefined) await this.#edit(after, { before });
    if (first !== undefined) this.#addWaiting(ticket.key, -1);
  }

  #addWaiting(key: string, change: number): void {
    this.#count(key, change);
    this.#set(`waiting/${JSON.stringify(key)}`, this.#waiting.get(key));
  }

  #count(key: string, change: number): void {
    const count = (this.#waiting.get(key) ?? 0) + change;
    this.waiting += change;
    if (count === 0) this.#waiting.delete(key);
    else this.#waiting.set(key, count);
  }

  #addRival(ticket: RunTicket, effects: LineEffects): void {
    const rivals = this.#rivalsOf(ticket.key);
    const last = rivals.at(-1);
    const rival = { ticket, order: (last?.order ?? 0) + 1 };
    if (last !== undefined) effects.replaced.push(last.ticket);
    rivals.push(rival);
    this.#set(`rival/${ticket.uid}`, rival);
  }

  #dropRival({ key, uid }: RunTicket): void {
    const rivals = this.#rivals.get(key) ?? [];
    const index = rivals.findIndex(({ ticket }) => ticket.uid === uid);
    if (index < 0) return;
    rivals.splice(index, 1);
    if (rivals.length === 0) this.#rivals.delete(key);
    this.#set(`rival/${uid}`, undefined);
  }

  #rivalsOf(key: string): Rival[] {
    const rivals = this.#rivals.get(key) ?? [];
    this.#rivals.set(key, rivals);
    return rivals;
  }

  async #edit(name: string, fields: Partial<Claim>): Promise<void> {
    this.#set(name, { ...await this.#claim(name), ...fields });
  }

  #claim(name: string): Promise<Claim> {
    return this.#get(name) as Promise<Claim>; // a line or a neighbour has named it
  }

  async #get<T>(name: string): Promise<T | undefined> {
    if (!this.#entries.has(name)) this.#entries.set(name, await this.#store.get(name));
    return this.#entries.get(name) as T | undefined; // the prefix of the name decides the type
  }

  #set(name: string, value: unknown): void {
    this.#entries.set(name, value);
    this.#changed.add(name);
  }
}

/** Reads the claim that has a key, if any. */
export async function firstClaim(store: LineStore, key: string): Promise<Claim | undefined> {
  // The prefix of a name decides the type of its value.
  const line = await store.get(lineName(key)) as Line | undefined;
  return line && await store.get(line.first) as Claim | undefined;
}

function lineName(key: string): string {
  return `line/${JSON.stringify(key)}`;
}

function claimName({ uid, claim }: RunTicket): string {
  return `claim/${uid}/${claim}`;
}
