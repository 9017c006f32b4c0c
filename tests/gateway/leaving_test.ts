/** A stream that no page will read any more releases its source, even if that is quiet. */

import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { connect } from "../../lib/client/mod.ts";
import * as pul from "../../mod.ts";
import { eventually, test } from "../harness.ts";
import { TRANSPORTS, watch } from "./page.ts";
import { startRelay } from "./relay.ts";
import { type ServerKind, SERVERS } from "./servers.ts";
import { startSite } from "./site.ts";

const FORMS = ["generator", "web", "node"] as const;
type Form = typeof FORMS[number];

/** Makes sources that yield one item and are then quiet, and counts those that are open. */
class Sources {
  open = 0;
  /** How many uploads have given their first item, and how many have then failed. */
  uploads = { begun: 0, failed: 0 };

  quiet(form: Form): AsyncIterable<string> {
    if (form === "generator") return this.#generator();
    this.open++;
    const release = () => void this.open--;
    if (form === "web") {
      return new ReadableStream({ start: (queue) => queue.enqueue("first"), cancel: release });
    }
    const stream = new Readable({ objectMode: true, read() {} }).on("close", release);
    stream.push("first");
    return stream;
  }
  inside(): unknown {
    const [web, node] = [this.quiet("web"), this.quiet("node")];
    return { sources: ["a"], web, more: new Map([["node", [node]]]) };
  }
  async *insideItem(): AsyncGenerator<unknown> {
    yield this.inside();
  }
  async store(upload: AsyncIterable<unknown>): Promise<void> {
    try {
      for await (const _ of upload) this.uploads.begun++;
    } catch {
      this.uploads.failed++;
    }
  }
  async *#generator(): AsyncGenerator<string> {
    const { signal } = pul.context();
    const aborted = new Promise((resolve) => signal.addEventListener("abort", resolve));
    this.open++;
    try {
      yield "first";
      await aborted;
    } finally {
      this.open--;
    }
  }
}

async function start(server: ServerKind, distance: "here" | "on another node" = "here") {
  await using stack = new AsyncDisposableStack();
  const methods = ["quiet", "inside", "insideItem", "store"];
  const options = { actors: { sources: methods }, topics: { news: ["read" as const] } };
  const site = stack.use(await startSite(options, server));
  const seeds = [site.system.addr!];
  const host = distance === "here"
    ? site.system
    : stack.use(await pul.actorSystem({ addr: "127.0.0.1:0", seeds, logger: pul.silentLogger }));
  const sources = new Sources();
  host.mount(sources, { name: "sources" });
  await site.system.resolve("sources", { timeoutMs: 15_000 });
  const writer = stack.use(await site.system.topic.write("news"));
  const relay = stack.use(await startRelay(site.addr));
  const readers = async () => (await writer.stats()).subscriberCount;
  return Object.assign(stack.move(), { site, relay, sources, readers });
}

const PLACES = [
  ...SERVERS.map((server) => [server, "here"] as const),
  ["node port", "on another node"] as const,
];

for (const [server, distance] of PLACES) {
  for (const way of ["closes", "loses its connection"] as const) {
    const where = `gateway in ${server}, actor ${distance}`;
    for (const transport of TRANSPORTS) {
      test(`${where}: a page by ${transport} that ${way} releases quiet answers and uploads`, async () => {
        await using scene = await start(server, distance);
        const { sources, relay } = scene;
        await using cluster = await connect(relay.url, { transport });
        const actor = await cluster.resolve("sources");
        const answers = FORMS.map((form) => watch(actor.quiet(form)));
        watch(await cluster.read("news"));
        const own = new Sources();
        for (const form of ["web", "node"] as const) actor.store(own.quiet(form)).catch(() => {});
        await eventually(() => answers.every(({ items }) => items.length === 1));
        await eventually(() => sources.uploads.begun === 2);
        assert.deepEqual([sources.open, own.open, await scene.readers()], [3, 2, 1]);
        if (way === "closes") await cluster.close();
        else relay.cut();
        await eventually(() => sources.uploads.failed === 2);
        await eventually(async () => await scene.readers() === 0);
        await eventually(() => sources.open === 0);
        await eventually(() => own.open === 0);
      });
    }

    test(`${where}: a plain client that ${way} releases quiet answers and uploads`, async () => {
      await using scene = await start(server, distance);
      const { sources, relay } = scene;
      const leaving = new AbortController();
      const init = { method: "POST", signal: leaving.signal };
      const responses = [await fetch(`${relay.url}/topics/news`, { signal: leaving.signal })];
      for (const accept of ["text/event-stream", "application/x-ndjson"]) {
        for (const form of FORMS) {
          const request = { ...init, headers: { accept }, body: `["${form}"]` };
          responses.push(await fetch(`${relay.url}/actors/sources/quiet`, request));
        }
      }
      const upload = fetch(`${relay.url}/actors/sources/store`, {
        ...init,
        headers: { "content-type": "application/octet-stream" },
        body: new ReadableStream({ start: (queue) => queue.enqueue(Uint8Array.of(1)) }),
        duplex: "half",
      } as RequestInit);
      const ended = Promise.allSettled([upload, ...responses.map((one) => one.text())]);
      await eventually(() => sources.open === 6 && sources.uploads.begun === 1);
      if (way === "closes") leaving.abort();
      else relay.cut();
      await eventually(async () => await scene.readers() === 0);
      await eventually(() => sources.open === 0);
      await eventually(() => sources.uploads.failed === 1);
      leaving.abort();
      await ended;
    });
  }
}

for (const distance of ["here", "on another node"] as const) {
  test(`gateway, actor ${distance}: a stream inside an answer or an item is named and released`, async () => {
    await using scene = await start("node port", distance);
    const { site, sources } = scene;
    // That the message names the mistake is the point: all other failures hide theirs.
    const expected = { kind: "not-encodable", retryable: false, message: /stream inside/ };
    for (const transport of TRANSPORTS) {
      await using cluster = await connect(site.url, { transport });
      const actor = await cluster.resolve("sources");
      await assert.rejects(actor.inside(), expected);
      await assert.rejects(actor.insideItem().next(), expected);
    }
    for (const method of ["inside", "insideItem"]) {
      const response = await site.post(`/actors/sources/${method}`);
      assert.match(await response.text(), /"not-encodable".*stream inside/);
    }
    await eventually(() => sources.open === 0);
  });
}
