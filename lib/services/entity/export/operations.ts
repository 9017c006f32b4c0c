/**
 * Implements the methods `keys`, `export` and `import` of an entity class on the caller's node.
 * `management.ts` loads this file when one of them is first used.
 *
 * @module
 */

import type { EntityKey } from "../../../actors/actor/entity_context.ts";
import type { KnownHosts } from "../ownership/known_hosts.ts";
import type { ExportOptions, ImportOptions, ImportResult } from "./entity_management.ts";
import { chunksOf } from "./export_format.ts";
import { exportBytes } from "./exporting.ts";
import { HostCalls } from "./host_calls.ts";
import { Import } from "./importing.ts";
import { keyPages } from "./listing.ts";

/** The operations on one class. A `prefix` is the start of a key's JSON. */
export class Operations {
  readonly #calls: HostCalls;

  constructor(owners: KnownHosts, signal: AbortSignal | undefined) {
    this.#calls = new HostCalls(owners, signal);
  }

  async *keys(prefix: string): AsyncGenerator<EntityKey, void> {
    for await (const page of keyPages(this.#calls, prefix)) {
      for (const text of page) {
        this.#calls.signal.throwIfAborted();
        yield JSON.parse(text);
      }
    }
  }

  export(prefix: string, { onProgress }: ExportOptions): AsyncGenerator<Uint8Array, void> {
    return exportBytes(this.#calls, prefix, onProgress);
  }

  async importFrom(
    source: Uint8Array | AsyncIterable<Uint8Array>,
    options: ImportOptions,
  ): Promise<ImportResult> {
    const chunks = chunksOf(source);
    try {
      return await new Import(this.#calls, chunks, options).run();
    } finally {
      chunks.return().catch(() => {}); // after an abort, the source may never answer
    }
  }
}
