/** A reply is read as a web stream: on its node, from another one, of an entity, and in a client. */

import assert from "node:assert/strict";
import { Writable } from "node:stream";
import { pipeline } from "node:stream/promises";
import * as pul from "../../mod.ts";
import { connect } from "../../lib/client/mod.ts";
import { eventually, test } from "../harness.ts";
import { DeskActor } from "./desk.ts";
import { type Site, startSite } from "./site.ts";

type Reply = pul.ReplyStream<number | string>;

interface Desk {
  count(limit: number, length?: number): Reply;
  broken(): Reply;
}

const ENDLESS = 1e9;

const WAYS: Record<string, (site: Site, stack: AsyncDisposableStack) => unknown> = {
  "on its node": async ({ system }) =>
    (await system.resolve("desk", { timeoutMs: 30_000 })).asType(DeskActor),
  "from another node": async ({ addr }, stack) => {
    const options = { addr: "127.0.0.1:0", seeds: [addr], logger: pul.silentLogger };
    const other = stack.use(await pul.actorSystem({ storage: "memory", ...options }));
    return (await other.resolve("desk", { timeoutMs: 30_000 })).asType(DeskActor);
  },
  "of an entity whose class is not loaded": ({ system, actor }) => {
    class Forwarder {
      state = {};
      async *count(limit: number, length?: number) {
        yield* actor.count(limit, length);
      }
      async *broken() {
        yield* actor.broken();
      }
    }
    pul.entity(Forwarder, { name: "Forwarder", system });
    return pul.entity("Forwarder").at("a", { system });
  },
  "in a client": async ({ url }, stack) => await stack.use(await connect(url)).resolve("desk"),
};

for (const [way, reach] of Object.entries(WAYS)) {
  const check = (what: string, fn: (desk: Desk, counts: Site["counts"]) => Promise<void>) =>
    test(`a reply ${way} ${what}`, async () => {
      await using site = await startSite();
      await using stack = new AsyncDisposableStack();
      await fn(await reach(site, stack) as Desk, site.counts);
    });

  check("is locked by a reader, and loses no item when that lets go", async (desk) => {
    const reply = desk.count(4);
    const reader = reply.getReader();
    assert.deepEqual(await reader.read(), { done: false, value: 1 });
    assert.throws(() => reply.getReader(), TypeError);
    assert.throws(() => reply.tee(), TypeError);
    await assert.rejects(Array.fromAsync(reply), TypeError);
    const pending = reader.read();
    reader.releaseLock();
    const taken = await pending.then(({ value }) => [value], () => []);
    const rest = await Promise.all([reply.next(), reply.next()]);
    const items = [...taken, ...rest.map(({ value }) => value), ...await Array.fromAsync(reply)];
    assert.deepEqual(items, [2, 3, 4]);
  });

  check("is piped, transformed and split", async (desk) => {
    const written: unknown[] = [];
    const sink = new WritableStream({ write: (item) => void written.push(item) });
    await desk.count(2).pipeTo(sink, { preventClose: true });
    await desk.count(1).pipeTo(sink);
    const write = (item: unknown, _: unknown, done: () => void) => (written.push(item), done());
    await pipeline(desk.count(2), new Writable({ objectMode: true, write }));
    assert.deepEqual(written, [1, 2, 1, 1, 2]);
    const texts = desk.count(3, 2) as pul.ReplyStream<string>;
    assert.equal(await new Response(texts.pipeThrough(new TextEncoderStream())).text(), "1 2 3 ");
    const branches = desk.count(3).tee().map((branch) => Array.fromAsync(branch));
    assert.deepEqual(await Promise.all(branches), [[1, 2, 3], [1, 2, 3]]);
    const reasons: unknown[] = [];
    const failing = new WritableStream({ abort: (reason) => void reasons.push(reason) });
    await assert.rejects(desk.broken().pipeTo(failing), (error) => error === reasons[0]);
  });

  check("holds its producer back, and ends it in each way to cancel", async (desk, counts) => {
    const started = (produced: number) => eventually(() => counts.produced > produced);
    const ways: ((reply: Reply) => Promise<unknown>)[] = [
      async (reply) => {
        const reader = reply.getReader();
        await reader.read();
        await reader.cancel();
      },
      async (reply) => {
        await reply.getReader().read();
        await reply[Symbol.asyncDispose]();
      },
      async (reply) => {
        const [one, other] = reply.tee().map((branch) => branch.getReader());
        await one!.read();
        await Promise.all([one!.cancel(), other!.cancel()]);
      },
      async (reply) => {
        const reader = reply.pipeThrough(new TransformStream()).getReader();
        await reader.read();
        await reader.cancel();
      },
      (reply) => {
        const full = new WritableStream({ write: () => Promise.reject(new Error("full")) });
        return assert.rejects(reply.pipeTo(full), /full/);
      },
      async (reply) => {
        const [stop, room] = [new AbortController(), Promise.withResolvers<void>()];
        const before = counts.produced;
        const slow = new WritableStream({ write: () => room.promise });
        const piping = assert.rejects(reply.pipeTo(slow, { signal: stop.signal }), /enough/);
        await started(before);
        await Array.fromAsync(desk.count(0)); // a round trip, in which the producer could run on
        counts.finished--;
        stop.abort(new Error("enough"));
        room.resolve();
        await piping;
      },
    ];
    for (const [index, cancel] of ways.entries()) {
      const before = counts.produced;
      await cancel(desk.count(ENDLESS, 10_000));
      await eventually(() => counts.finished === index + 1, { what: `the end of way ${index}` });
      assert.ok(counts.produced - before < 5_000, `${counts.produced - before} items`);
    }
  });
}
