/** What a gateway does on the port of a node, which takes shortcuts that other servers lack. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { type Context, Hono } from "hono";
import { compress } from "hono/compress";
import { cors } from "hono/cors";
import * as pul from "../../mod.ts";
import { silentLogger } from "../../lib/base/platform/logger.ts";
import { gateway } from "../../lib/gateway/mod.ts";
import { skip, test } from "../harness.ts";
import { head, RawHttp } from "../transports/raw_http.ts";

const COUNT = 20;
const LINES = Array.from({ length: COUNT }, (_, n) => `"é😀${n}"\n`).join("");

class Writer {
  echo(value: unknown): unknown {
    return value;
  }
  async *lines(): AsyncGenerator<string> {
    for (let n = 0; n < COUNT; n++) {
      await new Promise((resolve) => setImmediate(resolve));
      yield `é😀${n}`;
    }
  }
  /** Computes for 5 ms before each item, which tells how often the event loop has turned. */
  async *turns(): AsyncGenerator<number> {
    let turns = 0;
    for (let n = 0; n < COUNT; n++) {
      const seen = turns;
      setImmediate(() => turns = seen + 1);
      for (const until = performance.now() + 5; performance.now() < until;);
      yield turns;
    }
  }
}

type Middleware = (context: Context, next: () => Promise<void>) => Promise<Response | void>;

async function serve(middleware: Middleware = (_, next) => next()) {
  const app = new Hono().use(middleware);
  const http: pul.HttpHandler = (request, env) => app.fetch(request, env);
  const system = await pul.actorSystem({ addr: "127.0.0.1:0", logger: silentLogger, http });
  system.mount(new Writer(), { name: "writer" });
  app.route("/", gateway({ system, actors: { writer: ["echo", "lines", "turns"] } }));
  const post = (method: string, body = "[]") =>
    fetch(`http://${system.addr}/actors/writer/${method}`, {
      method: "POST",
      headers: { accept: "application/x-ndjson" },
      body,
    });
  return { addr: system.addr, post, [Symbol.asyncDispose]: () => system[Symbol.asyncDispose]() };
}

/** A call whose body comes with its head. */
const ECHO = `${head("POST /actors/writer/echo", "content-length: 3", "connection: close")}[1]`;

test("gateway: a small body that it has read counts as used", async () => {
  let isUsed = false;
  await using site = await serve(async ({ req }, next) => {
    await next();
    isUsed = req.raw.bodyUsed;
  });
  await using client = new RawHttp(site.addr, ECHO);
  await client.closed;
  assert.deepEqual([client.text.at(-1), isUsed], ["1", true]);
});

const headerTest: typeof test = navigator.userAgent.startsWith("Bun/1.4.")
  ? (name) => skip(name, "Bun 1.4 writes headers as UTF-8")
  : test;

headerTest("gateway: a header that a middleware adds has one byte for each character", async () => {
  await using site = await serve(async (context, next) => {
    await next();
    context.res.headers.set("x-user", "José");
  });
  await using client = new RawHttp(site.addr, ECHO);
  const chunks: Uint8Array[] = [];
  client.socket.on("data", (bytes: Uint8Array) => chunks.push(bytes));
  await client.closed;
  assert.match(Buffer.concat(chunks).toString("latin1"), /x-user: José\r\n/i);
});

test("gateway: answers are whole behind a middleware that compresses or adds headers", async () => {
  for (const middleware of [cors(), compress({ threshold: 0 })]) {
    await using site = await serve(middleware);
    assert.equal(await (await site.post("echo", '["é😀"]')).text(), '"é😀"');
    assert.equal(await (await site.post("lines")).text(), LINES);
  }
});

test("gateway: a middleware that clones an answer reads all that the client gets", async () => {
  let copy: Promise<string> | undefined;
  await using site = await serve(async (context, next) => {
    await next();
    copy = context.res.clone().text();
  });
  assert.deepEqual([await (await site.post("echo", "[1]")).text(), await copy], ["1", "1"]);
  assert.deepEqual([await (await site.post("lines")).text(), await copy], [LINES, LINES]);
});

test("gateway: a producer that computes without pausing lets the event loop turn", async () => {
  await using site = await serve();
  const turns = (await (await site.post("turns")).text()).trim().split("\n").map(Number);
  assert.ok(Math.max(...turns) >= COUNT / 2, `${turns}`);
});
