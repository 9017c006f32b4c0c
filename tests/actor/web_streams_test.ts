/** A streamed answer is a real `ReadableStream`, and ends the streams that it is made from. */

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { Readable } from "node:stream";
import { inspect } from "node:util";
import { ownRuntime } from "../../lib/testing/processes/child_process.ts";
import * as pul from "../../mod.ts";
import { eventually, test } from "../harness.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";

class Report {
  ended = 0;
  async *lines() {
    try {
      yield* ["id,total\n", "1,250\n"];
    } finally {
      this.ended++;
    }
  }
  async *bytes() {
    for await (const line of this.lines()) yield new TextEncoder().encode(line);
  }
  async *broken() {
    yield Uint8Array.of(1);
    throw new pul.PulsingBusinessError(500, "the disk is gone");
  }
  pass(stream: AsyncIterable<unknown>) {
    return Promise.resolve(stream);
  }
  typeOf({ stream }: { stream: object }) {
    return stream instanceof pul.ReplyStream ? "ReplyStream" : "other";
  }
  async refuse(upload: AsyncIterable<unknown>) {
    for await (const _ of upload) break;
  }
}

const TEXT = "id,total\n1,250\n";

async function start(distance: "here" | "on another node") {
  await using stack = new AsyncDisposableStack();
  const transport = pul.memory(new pul.MemoryNetwork(pul.systemClock));
  const options = { transport, logger: pul.silentLogger };
  const host = stack.use(await pul.actorSystem({ ...options, addr: "host:1" }));
  const instance = new Report();
  host.mount(instance, { name: "report" });
  const system = distance === "here"
    ? host
    : stack.use(await pul.actorSystem({ ...options, addr: "caller:1", seeds: ["host:1"] }));
  const report = (await system.resolve("report", { timeoutMs: 15_000 })).asType(Report);
  return Object.assign(stack.move(), { report, instance });
}

type Write = (path: string, stream: unknown) => Promise<unknown>;
const { Bun: bun, Deno: deno } = globalThis as unknown as Record<string, Record<string, Write>>;

for (const distance of ["here", "on another node"] as const) {
  if (ownRuntime !== "node") {
    test(`the runtime's own functions read the items of a streamed answer, ${distance}`, async () => {
      await using scene = await start(distance);
      await using folder = await temporaryFolder();
      const { report } = scene;
      const path = `${folder.path}/report.csv`;
      const writeText = bun?.write ?? deno!.writeTextFile!;
      const writeBytes = bun?.write ?? deno!.writeFile!;
      const { signal } = new AbortController();
      for (
        const write of [
          () => writeText(path, report.lines()),
          async () => writeText(path, await report.lines()),
          async () => writeText(path, await report.$any().lines()),
          () => writeBytes(path, report.bytes()),
          async () => writeBytes(path, await report.$with({ signal }).bytes()),
        ]
      ) {
        await writeText(path, "earlier");
        await write();
        assert.equal(await readFile(path, "utf8"), TEXT, `${write}`);
      }
      const chunks = await Readable.fromWeb(await report.bytes() as never).toArray();
      assert.equal(chunks.join(""), TEXT);
      await assert.rejects(writeBytes(path, report.broken()), { kind: "business" });
    });
  }

  test(`a Response takes a streamed answer, and cancels it, ${distance}`, async () => {
    await using scene = await start(distance);
    const { report, instance } = scene;
    assert.equal(await new Response(await report.bytes()).text(), TEXT);
    if (ownRuntime !== "deno") { // which takes only bytes
      assert.equal(await new Response(report.lines() as never).text(), TEXT);
    }
    instance.ended = 0;
    const reader = new Response(await report.bytes()).body!.getReader();
    await reader.read();
    await reader.cancel();
    await eventually(() => instance.ended === 1);
  });

  test(`a Response takes the rest of an answer whose first item was read, ${distance}`, async () => {
    await using scene = await start(distance);
    const stream = await scene.report.bytes();
    const reader = stream.getReader();
    await reader.read();
    reader.releaseLock();
    assert.equal(await new Response(stream).text(), "1,250\n");
  });

  test(`a streamed answer has one lock for all ways to read it, ${distance}`, async () => {
    await using scene = await start(distance);
    const stream = await scene.report.lines();
    assert.equal(stream instanceof ReadableStream, ownRuntime !== "node");
    assert.equal(stream.locked, false);
    const reader = stream.getReader();
    assert.equal(stream.locked, true);
    assert.throws(() => stream.next(), TypeError);
    assert.throws(() => stream.getReader(), TypeError);
    reader.releaseLock();
    assert.throws(() => stream.getReader({ mode: "byob" }), TypeError);
    for await (const _ of stream.values({ preventCancel: true })) break;
    assert.equal(stream.locked, false);
    assert.deepEqual(await Array.fromAsync(stream), ["1,250\n"]);
  });
}

if (ownRuntime !== "node") {
  test("a streamed answer that the runtime has locked loses no item to another reader", async () => {
    await using scene = await start("here");
    const stream = await scene.report.lines();
    const reader = ReadableStream.prototype.getReader.call(stream) as ReadableStreamDefaultReader;
    assert.throws(() => stream.next(), TypeError);
    assert.throws(() => stream.getReader(), TypeError);
    assert.equal(stream.locked, true);
    reader.releaseLock();
    assert.equal((await Array.fromAsync(stream)).join(""), TEXT);
  });
}

test("a streamed answer keeps its name, and stays a ReplyStream when it is sent on", async () => {
  await using scene = await start("on another node");
  const { report } = scene;
  await using stream = await report.lines();
  assert.deepEqual([`${stream}`, inspect(stream)], Array(2).fill("[object ReplyStream]"));
  assert.throws(() => structuredClone(stream), { name: "DataCloneError" });
  assert.equal(await report.typeOf({ stream }), "ReplyStream");
});

test("a returned web stream is unlocked at its end, and keeps an iterator of its own", async () => {
  await using scene = await start("here");
  const plain = ReadableStream.from([1, 2]);
  assert.deepEqual(await Array.fromAsync(await scene.report.pass(plain)), [1, 2]);
  assert.equal(plain.locked, false);
  const parsing = Object.assign(ReadableStream.from(["raw"]), {
    async *[Symbol.asyncIterator]() {
      yield "parsed";
    },
  });
  assert.deepEqual(await Array.fromAsync(await scene.report.pass(parsing)), ["parsed"]);
});

test("a returned Readable is destroyed even if nobody has read from it", async () => {
  await using scene = await start("here");
  const readable = new Readable({ read() {} });
  await (await scene.report.pass(readable)).cancel();
  assert.ok(readable.destroyed);
});

test("a server can still answer a request whose body an actor has stopped reading", async () => {
  await using scene = await start("on another node");
  await using server = createServer(async (body, response) => {
    await scene.report.refuse(body);
    response.writeHead(413, { connection: "close" }).end();
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as AddressInfo;
  const upload = request({ host: "127.0.0.1", port, method: "POST" }).on("error", () => {});
  upload.write("first");
  const status = await new Promise((resolve) => {
    upload.on("response", (response) => resolve(response.statusCode)).on("error", resolve);
  });
  upload.destroy();
  assert.equal(status, 413);
});
