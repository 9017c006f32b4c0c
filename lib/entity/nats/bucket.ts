/**
 * The key-value bucket of one class: `<prefix>_entities_<class>`, with keys in base64url.
 *
 * It is used through its stream. The key-value client cannot set headers, and reads from replicas
 * that may lag.
 *
 * @module
 */

import { DiscardPolicy, StorageType, type StreamConfig } from "@nats-io/jetstream";
import { PulsingRuntimeError } from "../../errors.ts";
import type { NatsClient } from "../../nats/client.ts";
import { problemOf } from "../../nats/failure.ts";

/** The `dueAt` of a record. */
export const DUE_HEADER = "Pulsing-Due";

/** The names of a bucket. */
export class Bucket {
  readonly stream: string;
  readonly #subjects: string;

  constructor(prefix: string, name: string) {
    this.stream = `KV_${prefix}_entities_${name}`;
    this.#subjects = `$KV.${prefix}_entities_${name}.`;
  }

  subjectOf(key: string): string {
    const base64 = btoa(String.fromCharCode(...new TextEncoder().encode(key)));
    return this.#subjects + base64.replaceAll("+", "-").replaceAll("/", "_");
  }

  keyOf(subject: string): string {
    const base64 = subject.slice(this.#subjects.length).replaceAll("-", "+").replaceAll("_", "/");
    return new TextDecoder().decode(Uint8Array.from(atob(base64), (byte) => byte.charCodeAt(0)));
  }

  /**
   * Creates the bucket unless it exists. An existing one is not changed.
   *
   * @throws {PulsingRuntimeError} Kind `"storage-failed"`: its settings would drop records.
   */
  async ensure({ manager: { streams }, options }: NatsClient): Promise<void> {
    const { config } = await streams.info(this.stream).catch((error) => {
      if (problemOf(error) !== "no-stream") throw error;
      return streams.add({
        name: this.stream,
        subjects: [`${this.#subjects}>`],
        storage: StorageType.File,
        num_replicas: options.replicas,
        max_msgs_per_subject: 1,
        max_bytes: options.maxBytes ?? -1,
        discard: DiscardPolicy.New,
        allow_rollup_hdrs: true,
        deny_delete: true,
      });
    });
    if (!dropsRecords(config)) return;
    throw new PulsingRuntimeError(
      `Cannot use the stream "${this.stream}": it drops old records, remove its "max_age" and ` +
        'set "discard" to "new"',
      { kind: "storage-failed", address: options.address },
    );
  }
}

function dropsRecords({ max_age, max_bytes, max_msgs, discard }: StreamConfig): boolean {
  return max_age > 0 || (discard !== DiscardPolicy.New && (max_bytes > 0 || max_msgs > 0));
}
