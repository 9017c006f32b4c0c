/**
 * A file in which the processes note what they really do. The demo compares it with what the
 * library says about itself.
 *
 * @module
 */

import { appendFileSync, readFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";

/**
 * A step's function has begun, its result has reached the workflow, or a process was killed.
 *
 * A result reaches the workflow before it is stored, so `"finished"` is only for the display.
 */
export interface Note {
  readonly event: "begun" | "finished" | "killed";
  readonly pid: number;
  readonly user?: string;
  readonly step?: string;
}

/** All processes append to one file, so its notes are in the order in which they happened. */
export class Witness {
  readonly #path: string;

  constructor(folder: string) {
    this.#path = join(folder, "witness.jsonl");
    appendFileSync(this.#path, "");
  }

  note(note: Omit<Note, "pid">): void {
    appendFileSync(this.#path, `${JSON.stringify({ ...note, pid: process.pid })}\n`);
  }

  notes(): Note[] {
    return readFileSync(this.#path, "utf8").split("\n").slice(0, -1).map((one) => JSON.parse(one));
  }
}
