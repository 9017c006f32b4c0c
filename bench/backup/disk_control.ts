/** The control for pauses: how long does the disk itself stall a plain write and sync? */

import { open } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";

/** Syncs one page fifty times a second, until it is disposed. */
export class DiskControl implements AsyncDisposable {
  readonly #running: Promise<void>;
  #isStopped = false;
  #longestMs = 0;

  constructor(path: string) {
    this.#running = this.#run(path);
  }

  /** The longest sync since the last call. */
  takeLongestMs(): number {
    const longestMs = this.#longestMs;
    this.#longestMs = 0;
    return longestMs;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  async #run(path: string): Promise<void> {
    const page = new Uint8Array(4_096);
    const file = await open(path, "w");
    while (!this.#isStopped) {
      const began = performance.now();
      await file.write(page, 0, page.length, 0);
      await file.datasync();
      this.#longestMs = Math.max(this.#longestMs, performance.now() - began);
      await sleep(20);
    }
    await file.close();
  }
}
