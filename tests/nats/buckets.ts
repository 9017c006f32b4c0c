/** Opens buckets on NATS servers for a test, and closes them at its end. */

import assert from "node:assert/strict";
import { NatsClient } from "../../lib/databases/nats/client.ts";
import { natsOptions } from "../../lib/databases/nats/options.ts";
import { openNatsBucket } from "../../lib/services/queue/nats/storage.ts";
import type { BucketOpening, BucketStorage, ReadLimits } from "../../lib/services/queue/storage.ts";
import { systemClock } from "../../lib/base/platform/clock.ts";
import { silentLogger } from "../../lib/base/platform/logger.ts";
import { skip, test as testAnywhere } from "../harness.ts";
import { refusal } from "./refusal.ts";
import { NatsProcess, whyNoNats } from "./nats_server.ts";

type Options = Readonly<Record<string, unknown>>;

/** No limit for a read. */
export const ALL: ReadLimits = { records: Infinity, bytes: Infinity };

/** Another node than the one that opens buckets by default. */
export const OTHER_NODE: string = "2".repeat(32);

/** A first dial is not repeated, and can take seconds on a busy machine. */
export const SLOW_DIAL: Options = { timeout: 60_000 };

/** What one test has opened. */
export class Buckets implements AsyncDisposable {
  /** What the buckets have warned of, each message with its fields. */
  readonly warnings: string[] = [];
  readonly #options: Options;
  readonly #opened: { close(): void | Promise<void> }[] = [];

  constructor(options: Options) {
    this.#options = options;
  }

  /** Opens bucket 0 of the queue "orders", unless told otherwise. */
  readonly open = async (
    options: Options = {},
    opening: Partial<BucketOpening> = {},
  ): Promise<BucketStorage> => {
    const storage = await openNatsBucket({
      queue: "orders",
      bucketId: 0,
      nodeId: "1".repeat(32),
      isGone: () => false,
      storagePath: undefined,
      durability: "flush",
      backendOptions: { ...this.#options, ...options },
      clock: systemClock,
      logger: { ...silentLogger, warn: (...said) => this.warnings.push(JSON.stringify(said)) },
      ...opening,
    });
    this.#opened.push(storage);
    return storage;
  };

  /** Opens a plain connection, as an administrator would. */
  readonly connect = async (options: Options = {}): Promise<NatsClient> => {
    const checked = natsOptions({ ...this.#options, requestTimeoutMs: 30_000, ...options });
    const client = await NatsClient.connect(checked, systemClock);
    this.#opened.push(client);
    return client;
  };

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#opened.map((opened) => opened.close()));
  }
}

/** A test with a server of its own; where none is installed it is skipped. */
export function test(
  name: string,
  body: (buckets: Buckets, server: NatsProcess) => Promise<void>,
  config = "",
): void {
  if (whyNoNats !== undefined) return skip(name, whyNoNats);
  testAnywhere(name, async () => {
    await using server = await NatsProcess.start(["-js"], config);
    await using buckets = new Buckets({
      ...SLOW_DIAL,
      servers: server.address,
      reconnectTimeWait: 20,
    });
    await body(buckets, server);
  }, { needs: ["POSIX signals"] }); // they pause and interrupt the server
}

/** Appends ever smaller batches of one record, until not even an empty one fits. */
export async function fill(storage: BucketStorage): Promise<void> {
  for (const size of [1_000, 500, 200, 150, 100, 60, 30, 0]) {
    const error = await refusal("storage-failed", ["no room", '"maxBytes"'], async () => {
      for (let n = 0; n < 1_000; n++) {
        await storage.append({ count: 1, bytes: new Uint8Array(size) });
      }
    });
    assert.ok(error.retryable);
  }
}
