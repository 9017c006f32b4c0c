/** A reference remembers the link of its last call, but not beyond the end of that link. */

import assert from "node:assert/strict";
import * as pul from "../../../mod.ts";
import { memory, MemoryNetwork } from "../../../transports/memory.ts";
import { eventually, test } from "../../harness.ts";
import { wrapped } from "../../link/byte_transport.ts";
import { collect } from "./collector.ts";

test("a reference to an actor of a node that has left does not keep the link to it", async () => {
  const connections: WeakRef<object>[] = [];
  const transport = memory(new MemoryNetwork(pul.systemClock));
  const watched = wrapped(transport, (connection) => {
    connections.push(new WeakRef(connection));
    return connection;
  });
  const logger = pul.silentLogger;
  await using caller = await pul.actorSystem({ addr: "one:1", transport: watched, logger });
  const ref = await (async () => {
    await using other = await pul.actorSystem({
      addr: "two:1",
      seeds: ["one:1"],
      transport,
      logger,
    });
    await other.spawn({ receive: (message) => message }, { name: "echo" });
    const ref = await caller.resolve("echo", { timeoutMs: 10_000 });
    assert.deepEqual([await ref.ask(1), await ref.ask(2)], [1, 2]);
    return ref;
  })();
  await eventually(() => {
    collect();
    return connections.every((connection) => connection.deref() === undefined);
  }, { what: "the end of the connections" });
  assert.match(`${ref}`, /echo/);
});
