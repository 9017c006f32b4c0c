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
 * If a writer dies between the two, they differ until the next write. Only running processes
 * compare them, so the file is never synced.
 *
 * @module
 */

import { closeSync, constants, openSync, readSync, realpathSync, writeSync } from "node:fs";
import { inTransaction } from "../../../../databases/sqlite/transaction.ts";
import type { Database } from "./file.ts";

/** The index of the number of the last transaction that has begun. */
const BEGUN = 0;
/** The index of the number of the last transaction that has ended. */
const ENDED = 1;
/** The bytes of each number. */
const WIDTH = Uint32Array.BYTES_PER_ELEMENT;

/** The file `<database>-writes`. */
export class WriteCounter {
  readonly #numbers = new Uint32Array(2);
  readonly #bytes = new Uint8Array(this.#numbers.buffer);
  readonly #file: number;

  constructor(databasePath: string) {
    const path = `${realpathSync(databasePath)}-writes`;
    this.#file = openSync(path, constants.O_RDWR | constants.O_CREAT);
  }

  /** Runs a transaction. It is counted under the write lock, before anybody can see its changes. */
  transaction<R>(database: Database, work: () => R): R {
    let number = 0;
    const result = inTransaction(database, () => {
      number = this.#read() + 1;
      this.#write(BEGUN, number);
      return work();
    });
    try {
      this.#write(ENDED, number);
    } catch { /* the commit stands, and readers ask the database until the next one */ }
    return result;
  }

  close(): void {
    closeSync(this.#file);
  }

  /** The number of the last transaction that has begun; 0 in a new file. */
  #read(): number {
    const length = readSync(this.#file, this.#bytes, 0, WIDTH, 0);
    return length < WIDTH ? 0 : this.#numbers[BEGUN] ?? 0;
  }

  #write(index: number, number: number): void {
    this.#numbers[index] = number;
    writeSync(this.#file, this.#bytes, index * WIDTH, WIDTH, index * WIDTH);
  }
}
