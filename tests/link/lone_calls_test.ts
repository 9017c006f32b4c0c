/** Calls that come one at a time are written at once. */

import assert from "node:assert/strict";
import process from "node:process";
import * as pul from "../../mod.ts";
import { memory, MemoryNetwork } from "../../transports/memory.ts";
import { test } from "../harness.ts";
import { wrapped } from "./byte_transport.ts";

class Recorder {
  readonly values: number[] = [];
  add(value: number): number[] {
    this.values.push(value);
    return this.values;
  }
}

/** No timer fires, so no gossip is sent. After a write of gossip, the next call would be batched. */
const stoppedClock: pul.Clock = {
  ...pul.systemClock,
  now: () => 0,
  setTimer: () => ({ cancel() {} }),
};

/** Two nodes whose calls have come one at a time. `onWrite` runs in place of the caller's writes. */
async function openPair() {
  const stack = new AsyncDisposableStack();
  const transport = memory(new MemoryNetwork(stoppedClock));
  const hooks: { onWrite?(write: () => boolean, end: () => void): boolean } = {};
  const watched = wrapped(transport, (connection) => {
    const { start, write } = connection;
    let handler: pul.ConnectionHandler;
    connection.start = (given, highWaterBytes) =>
      start.call(connection, handler = given, highWaterBytes);
    connection.write = (bytes, onTaken) => {
      const send = () => write.call(connection, bytes, onTaken);
      return hooks.onWrite?.(send, () => (connection.abort(), handler.onClose())) ?? send();
    };
    return connection;
  });
  const options = { logger: pul.silentLogger, clock: stoppedClock };
  const server = stack.use(await pul.actorSystem({ ...options, addr: "one:1", transport }));
  await server.spawnClass(Recorder, { name: "recorder" });
  const seeds = [server.addr!];
  const client = stack.use(
    await pul.actorSystem({ ...options, addr: "two:1", transport: watched, seeds }),
  );
  const recorder = (await client.resolve("recorder")).asType(Recorder);
  /** Calls until a call is written before it returns. */
  const settle = async () => {
    for (let round = 0, isAtOnce = false; !isAtOnce; round++) {
      assert.ok(round < 100, "no call was written at once");
      hooks.onWrite = (write) => (isAtOnce = true, write());
      const call = recorder.add(0);
      delete hooks.onWrite;
      await call;
    }
  };
  await settle();
  return { client, recorder, hooks, settle, [Symbol.asyncDispose]: () => stack.disposeAsync() };
}

test("a burst after lone calls keeps its order, and all but its first call share a write", async () => {
  await using pair = await openPair();
  let writes = 0;
  pair.hooks.onWrite = (write) => (writes++, write());
  const calls = [1, 2, 3, 4, 5].map((value) => pair.recorder.add(value));
  assert.equal(writes, 1);
  await new Promise<void>((resolve) => process.nextTick(resolve));
  assert.equal(writes, 2);
  assert.deepEqual((await Promise.all(calls))[4]!.filter(Boolean), [1, 2, 3, 4, 5]);
  await pair.settle();
});

test("a lone call whose signal aborts in the same turn does not run", async () => {
  await using pair = await openPair();
  const controller = new AbortController();
  let writes = 0;
  pair.hooks.onWrite = (write) => (writes++, write());
  const call = pair.recorder.$with({ signal: controller.signal }).add(1);
  controller.abort(new Error("not wanted"));
  assert.equal(writes, 0);
  await assert.rejects(call, /not wanted/);
  assert.deepEqual((await pair.recorder.add(2)).filter(Boolean), [2]);
});

test("a call of 40 KB whose signal aborts in the same turn does not run", async () => {
  await using pair = await openPair();
  const controller = new AbortController();
  let writes = 0;
  pair.hooks.onWrite = (write) => (writes++, write());
  const call = pair.recorder.$with({ signal: controller.signal }).add("x".repeat(40_000) as never);
  controller.abort(new Error("not wanted"));
  assert.equal(writes, 0);
  await assert.rejects(call, /not wanted/);
  assert.deepEqual((await pair.recorder.add(2)).filter(Boolean), [2]);
});

test("a lone call whose handler's caller gives up in the same turn does not run", async () => {
  await using pair = await openPair();
  const controller = new AbortController();
  const relay = await pair.client.spawn({
    receive: () => {
      const call = pair.recorder.add(1);
      controller.abort(new Error("not wanted"));
      return call;
    },
  });
  await pair.settle();
  let writes = 0;
  pair.hooks.onWrite = (write) => (controller.signal.aborted || writes++, write());
  await assert.rejects(relay.ask(0, { signal: controller.signal }), /not wanted/);
  assert.equal(writes, 0);
  assert.deepEqual((await pair.recorder.add(2)).filter(Boolean), [2]);
});

test("a lone call fails if its own write ends the connection", async () => {
  await using pair = await openPair();
  pair.hooks.onWrite = (_write, end) => {
    delete pair.hooks.onWrite;
    end();
    return true;
  };
  await assert.rejects(pair.recorder.add(1), { kind: "node-lost" });
  assert.deepEqual((await pair.recorder.add(2)).filter(Boolean), [2]);
});

test("a lone call whose argument makes another call is sent whole, and so is that one", async () => {
  await using pair = await openPair();
  let inner: Promise<unknown> | undefined;
  const argument = {
    get value() {
      inner ??= pair.recorder.add(1);
      return 2;
    },
  };
  await pair.recorder.add(argument as never);
  assert.deepEqual((await inner as unknown[]).filter(Boolean), [{ value: 2 }, 1]);
});
