/** The actor to which more is sent than its link has room for. */

import * as pul from "../../mod.ts";
import { blockFor } from "../system/blocking.ts";

/** Notes the last byte of everything that it is given. */
export class Sink {
  #marks: unknown[] = [];
  put(bytes: Uint8Array): number {
    this.#marks.push(bytes.at(-1));
    return bytes.length;
  }
  get(length: number): Uint8Array {
    return new Uint8Array(length);
  }
  async read(items: AsyncIterable<number>): Promise<number[]> {
    return await Array.fromAsync(items);
  }
  block(ms: number): void {
    blockFor(ms);
  }
  takeMarks(): unknown[] {
    return this.#marks.splice(0);
  }
}

pul.remote(Sink, { module: import.meta.url, name: "BacklogSink" });
