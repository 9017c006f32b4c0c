/**
 * Counts the transactions of all processes in a small file beside the database.
 *
 * The file has two numbers: the last transaction that has begun, and the last that has ended. While
 * both stay at one value, nothing is committed. One system call finds that out, whereas any query
 * takes and releases a lock. If a writer dies between the two, they differ until the next write. Only
 * running processes compare them, so the file is never synced.
 *
 * SQLite's own `-shm` file has such a number too. But closing a second descriptor of that file would
 * release the locks of all connections of the process.
 *
 * @module
 */

import { closeSync, constants, openSync, readSync, realpathSync, writeSync } from "node:fs";
import { inTransaction } from "../../sqlite/transaction.ts";
import type { Database } from "./file.ts";

const [BEGUN, ENDED] = [0, 1];
const WIDTH = Uint32Array.BYTES_PER_ELEMENT;

/** The file `<database>-writes`. */
export class WriteCounter {
  readonly #numbers = new Uint32Array(2);
  readonly #bytes = new Uint8Array(this.#numbers.buffer);
  readonly #file: number;
  #isClosed = false;

  constructor(databasePath: string) {
    const path = `${realpathSync(databasePath)}-writes`;
    this.#file = openSync(path, constants.O_RDWR | constants.O_CREAT);
  }

  /** The number of the last transaction; `undefined` unless it has certainly ended. */
  settled(): number | undefined {
    if (this.#isClosed) return undefined;
    const begun = this.#read();
    return begun === this.#numbers[ENDED] ? begun : undefined;
  }

  /** Runs a transaction. It is counted under the write lock, before anybody can see its changes. */
  transaction<R>(database: Database, work: () => R): R {
    let number = 0;
    const result = inTransaction(database, () => {
      this.#write(BEGUN, number = this.#read() + 1);
      return work();
    });
    try {
      this.#write(ENDED, number);
    } catch { /* the commit stands, and readers ask the database until the next one */ }
    return result;
  }

  close(): void {
    this.#isClosed = true;
    closeSync(this.#file);
  }

  /** Reads both numbers and returns the first. In a new file they are 0. */
  #read(): number {
    const length = readSync(this.#file, this.#bytes, 0, 2 * WIDTH, 0);
    if (length < 2 * WIDTH) this.#bytes.fill(0, length);
    return this.#numbers[BEGUN] ?? 0;
  }

  #write(index: number, number: number): void {
    this.#numbers[index] = number;
    writeSync(this.#file, this.#bytes, index * WIDTH, WIDTH, index * WIDTH);
  }
}
