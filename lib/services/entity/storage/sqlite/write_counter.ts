/**
 * Counts the transactions of all processes on the SQLite database of an entity class, in a small
 * file beside it.
 *
 * Nodes of version 0.1 read this file, and trust their cached revisions while it does not change.
 * This version only writes it, for their sake. It is not needed once they no longer share the
 * database.
 *
 * The file has two numbers: the last transaction that has begun, and the last that has ended. If a
 * reader finds them equal, and later finds the same value again, nothing was committed in between.
 * While they differ, as after a writer has died, it asks the database. Only running processes
 * compare them, so the file is never synced.
 *
 * This version begins a number and never ends it, which saves two writes in each commit. One number
 * covers all its transactions until another process begins the next one.
 *
 * @module
 */

import { closeSync, constants, openSync, readSync, realpathSync, writeSync } from "node:fs";
import { inTransaction } from "../../../../databases/sqlite/transaction.ts";
import type { Database } from "./file.ts";

/** The file `<database>-writes`. */
export class WriteCounter {
  /** The first number of the file: the last transaction that has begun. */
  readonly #begun = new Uint32Array(1);
  readonly #bytes = new Uint8Array(this.#begun.buffer);
  readonly #file: number;
  /** The last number that this counter has begun. No other process ends it. */
  #own: number | undefined = undefined;

  constructor(databasePath: string) {
    const path = `${realpathSync(databasePath)}-writes`;
    this.#file = openSync(path, constants.O_RDWR | constants.O_CREAT);
  }

  /** Runs a transaction. It is counted under the write lock, before anybody can see its changes. */
  transaction<R>(database: Database, work: () => R): R {
    return inTransaction(database, () => {
      const begun = this.#read();
      if (begun !== this.#own) this.#begin(begun + 1);
      return work();
    });
  }

  close(): void {
    closeSync(this.#file);
  }

  /** The number of the last transaction that has begun; 0 in a new file. */
  #read(): number {
    const length = readSync(this.#file, this.#bytes, 0, this.#bytes.length, 0);
    return length < this.#bytes.length ? 0 : this.#begun[0] ?? 0;
  }

  #begin(number: number): void {
    this.#begun[0] = number;
    writeSync(this.#file, this.#bytes, 0, this.#bytes.length, 0);
    this.#own = this.#begun[0];
  }
}
