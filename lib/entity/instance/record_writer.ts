/**
 * The access of one instance to its record. This is where the single writer is enforced.
 *
 * The revision of the record is the fence. Each write names the revision that the instance has loaded
 * or last written:
 *
 * ```text
 * A loads revision 4, then freezes and is declared dead
 * B loads revision 4 and stores                 expected 4: stored as 5
 * A thaws and stores                            expected 4: refused, and A ends
 * ```
 *
 * @module
 */

import type { Clock } from "../../world/clock.ts";
import { replaced, storageFailed } from "../errors.ts";
import type { EntityRecord, EntityStorage } from "../storage.ts";
import type { WriteHolds } from "./write_holds.ts";

/** What a writer needs. */
export interface RecordAccess {
  readonly storage: EntityStorage;
  readonly holds: WriteHolds;
  readonly clock: Clock;
  readonly staleReadMs: number;
  readonly key: string;
  readonly label: string;
  /** The revision that was loaded. */
  readonly revision: number;
  /** Called once, when the instance no longer knows what is stored. It must end. */
  onFailure(error: Error): void;
}

/** Runs the writes and checks of an instance, and what waits for them, one after the other. */
export class RecordWriter {
  readonly #access: RecordAccess;
  #revision: number;
  #trustedUntil = -Infinity;
  #failure: Error | undefined = undefined;
  #isClosed = false;
  #steps = 0;
  #lastStep: Promise<unknown> | undefined = undefined;
  /** The write that has not begun. A later one takes its place. */
  #nextWrite: (() => Promise<void>) | undefined = undefined;

  constructor(access: RecordAccess) {
    this.#access = access;
    this.#revision = access.revision;
  }

  /** Whether no step is pending and none has failed, so that an answer may leave at once. */
  get isSettled(): boolean {
    return this.#steps === 0 && this.#failure === undefined;
  }

  /** Whether writes are still accepted. */
  get isOpen(): boolean {
    return !this.#isClosed && this.#failure === undefined;
  }

  /** Adds a write. If it fails, all later steps do. */
  write(record: EntityRecord, onStored: (revision: number) => void): void {
    if (this.#isClosed) throw replaced(this.#access.label);
    const isQueued = this.#nextWrite !== undefined;
    this.#nextWrite = async () => onStored(await this.#store(record));
    if (isQueued) return;
    void this.after(() => {
      const write = this.#nextWrite;
      this.#nextWrite = undefined;
      return write?.();
    });
  }

  /**
   * Checks that no other instance has stored.
   *
   * @returns `undefined` if that is certain already.
   * @throws {PulsingRuntimeError} Kind `"not-owner"`, or the error of the storage. It may also reject.
   */
  confirm(): Promise<unknown> | undefined {
    if (!this.isSettled) return this.after(() => this.#check());
    const checked = this.#check();
    return checked && this.#add(checked);
  }

  /** Runs a step when all earlier ones have ended. Rejects instead if a write has failed. */
  after<R>(step: () => R): Promise<Awaited<R>> {
    return this.#add((async (): Promise<Awaited<R>> => {
      await this.#lastStep;
      if (this.#failure !== undefined) throw this.#failure;
      return await step();
    })());
  }

  /** Refuses further writes, because the key may have another instance from now on. */
  close(): void {
    this.#isClosed = true;
  }

  #add<R>(step: Promise<R>): Promise<R> {
    const end = () => void this.#steps--;
    this.#steps++;
    this.#lastStep = step.then(end, end);
    return step;
  }

  async #store(record: EntityRecord): Promise<number> {
    const { storage, holds, key, label, clock, staleReadMs } = this.#access;
    const began = clock.now();
    let revision: number | undefined;
    try {
      revision = await holds.write(key, () => storage.store(key, record, this.#revision));
    } catch (error) {
      throw this.#fail(storageFailed("store", label, error));
    }
    if (revision === undefined) throw this.#fail(replaced(label));
    this.#trustedUntil = began + staleReadMs;
    return this.#revision = revision;
  }

  #check(): Promise<void> | undefined {
    const { storage, key, label, clock, staleReadMs } = this.#access;
    const began = staleReadMs === 0 ? Infinity : clock.now();
    if (began < this.#trustedUntil) return undefined;
    let revision: number | Promise<number>;
    try {
      revision = revisionOf(storage, key);
    } catch (error) {
      throw storageFailed("load", label, error);
    }
    if (typeof revision === "number") return void this.#compare(revision, began);
    return Promise.resolve(revision).then(
      (revision) => this.#compare(revision, began),
      (error) => Promise.reject(storageFailed("load", label, error)),
    );
  }

  #compare(revision: number, began: number): void {
    if (revision !== this.#revision) throw this.#fail(replaced(this.#access.label));
    this.#trustedUntil = began + this.#access.staleReadMs;
  }

  #fail(error: Error): Error {
    if (this.#failure === undefined) this.#access.onFailure(this.#failure = error);
    return error;
  }
}

/** The revision of a key; 0 if it has no record. */
export function revisionOf(storage: EntityStorage, key: string): number | Promise<number> {
  if (storage.revision !== undefined) return storage.revision(key);
  return Promise.resolve(storage.load(key)).then((stored) => stored?.revision ?? 0);
}
