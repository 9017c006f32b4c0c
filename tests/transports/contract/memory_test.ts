import assert from "node:assert/strict";
import { systemClock } from "../../../lib/base/platform/clock.ts";
import { memory, MemoryNetwork } from "../../../transports/memory.ts";
import { test } from "../../harness.ts";
import { transportContract } from "./transport_contract.ts";

transportContract("memory", () => {
  const network = new MemoryNetwork(systemClock);
  network.name("localhost", ["127.0.0.1"]);
  network.name("nobody..invalid", []);
  return memory(network);
}, "buffers");

test("memory: an abort ends a dial or a lookup without waiting for the next turn", async () => {
  const network = new MemoryNetwork({ ...systemClock, defer() {} });
  const reason = new Error("shut down");
  for (const method of ["dial", "lookup"] as const) {
    const controller = new AbortController();
    const pending = network[method]("somewhere:1", controller.signal);
    controller.abort(reason);
    await assert.rejects(pending, reason);
  }
});
