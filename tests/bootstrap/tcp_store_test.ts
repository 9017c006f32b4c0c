/** The client of torchrun's store, against one that answers, and against everything else. */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createServer as createHttpServer } from "node:http";
import { type AddressInfo, createServer, type Server, type Socket } from "node:net";
import { connectStore, type TcpStore } from "../../lib/actors/bootstrap/torchrun/tcp_store.ts";
import { tcp } from "../../mod.ts";
import { eventually, test } from "../harness.ts";
import { freePort } from "../transports/loopback.ts";
import { pythonTest } from "./python.ts";
import { FakeTcpStore } from "./fake_tcp_store.ts";

const NEVER = new AbortController().signal;

function connect(address: string, signal: AbortSignal = NEVER): Promise<TcpStore> {
  return connectStore({ address, transport: tcp(), signal });
}

/** Asks a store for everything, as a table of its answers. */
async function assertAnswers(address: string): Promise<void> {
  using store = await connect(address);
  await store.ping();
  assert.equal(await store.compareSet("a", "", "grüß"), "grüß");
  assert.equal(await store.get("a"), "grüß");
  assert.deepEqual([await store.has(["a"]), await store.has(["a", "b"])], [true, false]);
  assert.equal(await store.compareSet("c", "", "mine"), "mine");
  assert.equal(await store.compareSet("c", "", "yours"), "mine");
  assert.equal(await store.compareSet("c", "mine", "ours"), "ours");
  assert.equal(await store.compareSet("none", "what", "ever"), "what");
  assert.equal(await store.has(["none"]), false);
  await store.wait(["a", "c"]);
}

for (const isSplit of [false, true]) {
  const how = isSplit ? "byte by byte" : "at once";
  test(`TcpStore asks everything of a store that answers ${how}`, async () => {
    await using fake = await FakeTcpStore.start({ isSplit });
    await assertAnswers(fake.address);
  });
}

const REAL_STORE = `
import sys
from torch.distributed import TCPStore
store = TCPStore("127.0.0.1", 0, is_master=True, wait_for_workers=False, use_libuv=sys.argv[1] == "libuv")
print(store.port, flush=True)
store.wait(["from here"])
print(store.get("from here").decode(), flush=True)`;

for (const backend of ["libuv", "legacy"]) {
  pythonTest(
    "torch",
    `TcpStore asks everything of torch's own ${backend} store`,
    async (python) => {
      const child = spawn(python, ["-c", REAL_STORE, backend], {
        stdio: ["ignore", "pipe", "ignore"],
      });
      const ended = new Promise((resolve) => child.on("close", resolve));
      try {
        let output = "";
        child.stdout.setEncoding("utf8").on("data", (text: string) => output += text);
        const port = await eventually(() => /^\d+(?=\n)/.exec(output)?.[0], { timeoutMs: 90_000 });
        await assertAnswers(`127.0.0.1:${port}`);
        using store = await connect(`127.0.0.1:${port}`);
        await store.set("from here", "heard");
        assert.equal(await ended, 0);
        assert.equal(output, `${port}\nheard\n`);
      } finally {
        child.kill("SIGKILL");
        await ended;
      }
    },
    { tier: "slow" },
  );
}

test("TcpStore.get waits for a value that comes late", async () => {
  await using fake = await FakeTcpStore.start();
  using reader = await connect(fake.address);
  using writer = await connect(fake.address);
  let value: string | undefined;
  const reading = reader.get("late").then((text) => value = text);
  await writer.ping();
  assert.equal(value, undefined);
  await writer.set("late", "here");
  assert.equal(await reading, "here");
});

test("TcpStore: the signal ends a wait, and the connection with it", async () => {
  await using fake = await FakeTcpStore.start();
  const ended = new AbortController();
  using store = await connect(fake.address, ended.signal);
  const waiting = store.get("never");
  ended.abort(new RangeError("enough"));
  await assert.rejects(waiting, new RangeError("enough"));
  await assert.rejects(store.ping(), new RangeError("enough"));
  await eventually(() => fake.clients === 0);
});

test("TcpStore refuses a second question while it waits for an answer", async () => {
  await using fake = await FakeTcpStore.start();
  using store = await connect(fake.address);
  const waiting = store.wait(["a"]);
  await assert.rejects(store.ping(), TypeError);
  fake.put("/a", "");
  await waiting;
});

test("TcpStore: a store that goes while it is asked is an error, and may be asked again", async () => {
  const fake = await FakeTcpStore.start({ port: await freePort() });
  const { address } = fake;
  using store = await connect(address);
  const waiting = store.get("never");
  const outcome = assert.rejects(waiting, { kind: "node-unreachable", retryable: true });
  await fake[Symbol.asyncDispose]();
  await outcome;
  await assert.rejects(connect(address), { kind: "node-unreachable", retryable: true });
});

/** Listens with a server that is no store. */
async function listen(server: Server): Promise<AsyncDisposable & { readonly address: string }> {
  const sockets = new Set<Socket>();
  server.on("connection", (socket) => sockets.add(socket.on("error", () => {})));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as AddressInfo;
  return {
    address: `127.0.0.1:${port}`,
    async [Symbol.asyncDispose]() {
      const closed = new Promise((resolve) => server.close(resolve));
      for (const socket of sockets) socket.destroy();
      await closed;
    },
  };
}

const STRANGERS: Readonly<Record<string, readonly [Server, RegExp]>> = {
  "speaks HTTP": [createHttpServer(), /does not answer as a TCPStore does/],
  "sends zeros": [
    createServer((socket) => void socket.write(new Uint8Array(100))),
    /does not answer as a TCPStore does/,
  ],
  "hangs up": [createServer((socket) => void socket.end()), /it has closed the connection/],
};

for (const [what, [server, message]] of Object.entries(STRANGERS)) {
  test(`connectStore rejects when what listens there ${what}`, async () => {
    await using stranger = await listen(server);
    await assert.rejects(connect(stranger.address), { name: "PulsingRuntimeError", message });
  });
}

test("connectStore ends with its signal when what listens there is silent", async () => {
  await using stranger = await listen(createServer());
  const ended = new AbortController();
  const connecting = connect(stranger.address, ended.signal);
  const outcome = assert.rejects(connecting, new RangeError("enough"));
  ended.abort(new RangeError("enough"));
  await outcome;
});

test("TcpStore ends the connection when a value is longer than what nodes leave there", async () => {
  await using fake = await FakeTcpStore.start();
  fake.put("/big", "x".repeat(70_000));
  using store = await connect(fake.address);
  await assert.rejects(store.get("big"), { kind: "protocol-violation" });
  await eventually(() => fake.clients === 0);
});

test("TcpStore ends the connection when it is flooded with what it has not asked for", async () => {
  const flood = createServer((socket) => {
    socket.once("data", (bytes) => {
      socket.write((bytes as Uint8Array).subarray(-4)); // the right answer first
      socket.write(new Uint8Array(200_000));
    });
  });
  await using stranger = await listen(flood);
  using store = await connect(stranger.address);
  await eventually(() => store.ping().then(() => false, () => true));
});
