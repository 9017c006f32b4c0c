/**
 * The entity of the checks for collections, deletes and read-only calls.
 *
 * Its state lists the calls that have written, and its collections follow from that list alone. So
 * each answer can be checked by itself, although a delete leaves no trace of what came before it.
 */

import * as pul from "../../../mod.ts";

/** The methods for the option `readOnly`. */
export const READ_ONLY = ["look", "scribble", "follow"] as const;

/** What a call has seen. */
export interface Sight {
  /** The state. The first id names this life of the key, which a delete ends. */
  readonly ids: readonly string[];
  /** The state after the reads. It differs only in a read-only call. */
  readonly later?: readonly string[];
  readonly lines?: readonly string[];
  readonly notes?: readonly (readonly [string, string])[];
}

/** Spaces after an item. NATS carries small changes in the record, and large ones beside it. */
const PADDINGS = [0, 0, 3_000, 0, 0, 6_000, 0, 0, 70_000];

/** Changes the collections for the id that was added last, in all ways that they have. */
export function applyLast(
  ids: readonly string[],
  lines: Pick<pul.StoredList<string>, "push" | "set" | "deleteBefore">,
  notes: Pick<pul.StoredMap<string>, "set" | "delete" | "clear">,
): void {
  const [n, id] = [ids.length - 1, ids.at(-1)!];
  lines.push(id + " ".repeat(PADDINGS[n % PADDINGS.length]!));
  if (n % 4 === 3) lines.set(n - 2, `replaced by ${id}`);
  if (n % 5 === 4) lines.deleteBefore(n - 3);
  if (n % 7 === 6) notes.clear();
  if (n % 2 === 1) notes.delete(`note ${(n + 2) % 3}`);
  notes.set(`note ${n % 3}`, id);
}

export class Journal {
  state: { ids: string[] } = { ids: [] };
  lines: pul.StoredList<string> = pul.storedList();
  notes: pul.StoredMap<string> = pul.storedMap();
  /** The same as the state, for `follow`. */
  log: pul.StoredList<string> = pul.storedList();

  async read(_id?: string): Promise<Sight> {
    const ids = [...this.state.ids];
    const lines = (await this.lines.slice()).map((line) => line.trimEnd());
    const notes = await Array.fromAsync(this.notes.entries());
    return { ids, lines, notes, later: [...this.state.ids] };
  }

  look(_id?: string): Promise<Sight> {
    return this.read();
  }

  append(id: string): Sight {
    this.state.ids.push(id);
    this.log.push(id);
    applyLast(this.state.ids, this.lines, this.notes);
    return { ids: this.state.ids };
  }

  /** Reads its own changes before they are stored. */
  edit(id: string): Promise<Sight> {
    this.append(id);
    return this.read();
  }

  /** Waits for a read-only call, which therefore must not wait for it. */
  review(id: string): Promise<Sight> {
    this.append(id);
    return pul.entity<typeof Journal>("Journal").at(pul.context().key).look();
  }

  /** Reads before it throws, so that read-only calls run beside its changes. */
  async refuse(id: string): Promise<never> {
    await this.close(id);
    throw new pul.PulsingBusinessError("refused", id);
  }

  scribble(id: string): Sight {
    this.notes.set("note 0", id);
    return { ids: [] };
  }

  async remind(id: string): Promise<Sight> {
    const afterMs = this.state.ids.length % 4 * 1_000;
    await pul.context().schedule<Journal>(id, { afterMs }).append(`${id} rang`);
    return this.append(id);
  }

  /** Its answer is the last that anybody sees of this life. */
  close(id: string): Promise<Sight> {
    pul.context().delete();
    return this.edit(id);
  }

  /** Yields the stored ids, and two more. */
  async *follow(): AsyncGenerator<string> {
    let left = this.log.length + 2;
    for await (const id of this.log.follow()) {
      yield id;
      if (--left === 0) return;
    }
  }
}
