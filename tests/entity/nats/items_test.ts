import assert from "node:assert/strict";
import { NO_BACKLOG } from "../../../lib/services/entity/storage/nats/backlog.ts";
import type { EntityStream } from "../../../lib/services/entity/storage/nats/entity_stream.ts";
import { Items } from "../../../lib/services/entity/storage/nats/items.ts";
import { test } from "../../harness.ts";

const messageOf = (seq: number) => ({ seq, data: Uint8Array.of(seq) });

/**
 * Reads an item from a leader that denies its last message, but has two. NATS 2.9.10 does so only
 * now and then, under the faults of "entity-faults" in `tests/nats/scenarios.ts`.
 */
function readDenied({ lastAfterScan }: { lastAfterScan: object | null }) {
  let last: object | null = null;
  const replica = {
    plan: { root: "items" },
    config: { num_replicas: 3 },
    mayDrift: () => Promise.resolve(true),
    reaches: () => Promise.resolve(true),
    last: () => Promise.resolve(last),
    lacks: () => Promise.resolve(false),
    async *messages() {
      yield* [3, 8].map(messageOf);
      last = lastAfterScan;
    },
  };
  const items = new Items(replica as unknown as EntityStream);
  return Array.fromAsync(items.read("a", { kind: "entry", collection: "c", key: "k" }, NO_BACKLOG));
}

test("an item is read from an old NATS replica that denies its last message", async () => {
  const read = await readDenied({ lastAfterScan: null });
  assert.deepEqual(read, [{ key: "k", bytes: Uint8Array.of(8) }]);
});

test("a NATS leader that is elected during the scan for an item decides its value", async () => {
  const read = await readDenied({ lastAfterScan: messageOf(7) });
  assert.deepEqual(read, [{ key: "k", bytes: Uint8Array.of(7) }]);
});
