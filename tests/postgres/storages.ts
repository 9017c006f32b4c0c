/** Storages of entities on a PostgreSQL server, each as if on a node of its own. */

import assert from "node:assert/strict";
import { inspect } from "node:util";
import { openPostgresStorage } from "../../lib/services/entity/storage/postgres/storage.ts";
import * as pul from "../../mod.ts";
import { skip, test } from "../harness.ts";
import { PASSWORD, whyNoPgBouncer } from "./server.ts";

/** A storage with all optional methods. */
export type Storage = Required<pul.EntityStorage>;

let nodes = 0;

/** A test that needs the servers. */
export const serverTest: typeof test = (name, body, options) =>
  whyNoPgBouncer === undefined ? test(name, body, options) : skip(name, whyNoPgBouncer);

/** Opens storages, and closes them all. */
export class Storages implements AsyncDisposable {
  /** What they have logged, as JSON. */
  readonly log: string[] = [];
  readonly #opened: pul.EntityStorage[] = [];

  async open(backendOptions: Record<string, unknown>, name = "Box"): Promise<Storage> {
    const note = (...entry: unknown[]) => void this.log.push(JSON.stringify(entry));
    const storage = await openPostgresStorage({
      name,
      backendOptions: { requestTimeoutMs: 120_000, ...backendOptions }, // for a busy machine
      storagePath: undefined,
      nodeId: `node ${nodes++}`,
      clock: pul.systemClock,
      random: pul.systemRandom,
      logger: { debug: note, info: note, warn: note, error: note },
    });
    this.#opened.push(storage);
    return storage as Storage;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#opened.map((storage) => storage.close()));
    assertNoPassword(this.log.join());
  }
}

/** A record of some bytes. */
export function record(...bytes: number[]): pul.EntityRecord {
  return { bytes: Uint8Array.from(bytes), dueAt: undefined };
}

/** Expects a `"storage-failed"` that names a cause, and has the password nowhere. */
export async function fails(work: unknown, cause: RegExp, retryable = true): Promise<void> {
  await assert.rejects(Promise.resolve(work), (error: pul.PulsingError) => {
    assert.match(error.message, cause);
    assert.deepEqual([error.kind, error.retryable], ["storage-failed", retryable]);
    assertNoPassword(inspect(error, { depth: 9, showHidden: true }));
    return true;
  });
}

function assertNoPassword(text: string): void {
  assert.ok(!text.includes(PASSWORD.slice(0, 6)), text);
}
