import assert from "node:assert/strict";
import { NO_BACKLOG } from "../../../lib/services/entity/storage/nats/backlog.ts";
import type { EntityStream } from "../../../lib/services/entity/storage/nats/entity_stream.ts";
import { Items } from "../../../lib/services/entity/storage/nats/items.ts";
import { test } from "../../harness.ts";

// A real server gives these answers only now and then, in "entity-faults" of `cluster_check.ts`.
test("an item is read from an old NATS replica that denies its last message", async () => {
  const messages = [3, 8].map((seq) => ({ seq, data: Uint8Array.of(seq) }));
  const replica = {
    plan: { root: "items" },
    config: { num_replicas: 3 },
    mayDrift: () => Promise.resolve(true),
    reaches: () => Promise.resolve(true),
    last: () => Promise.resolve(null),
    lacks: () => Promise.resolve(false),
    next: (_: string, from: number) =>
      Promise.resolve(messages.find(({ seq }) => seq >= from) ?? null),
  };
  const items = new Items(replica as unknown as EntityStream);
  const read = items.read("a", { kind: "entry", collection: "c", key: "k" }, NO_BACKLOG);
  assert.deepEqual(await Array.fromAsync(read), [{ key: "k", bytes: Uint8Array.of(8) }]);
});
