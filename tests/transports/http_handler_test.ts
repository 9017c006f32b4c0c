import assert from "node:assert/strict";
import { PassThrough } from "node:stream";
import * as pul from "../../mod.ts";
import { textResponse } from "../../lib/base/platform/direct_bodies.ts";
import { silentLogger } from "../../lib/base/platform/logger.ts";
import { exchange } from "../../transports/port/web_exchange.ts";
import { eventually, test } from "../harness.ts";
import { head, RawHttp, settled } from "./raw_http.ts";

const echo: pul.HttpHandler = async (request) => new Response(`<${await request.text()}>`);

function serve(http: pul.HttpHandler, options: pul.InitOptions = {}): Promise<pul.ActorSystem> {
  return pul.actorSystem({ addr: "127.0.0.1:0", http, ...options });
}

test("http: the handler gets the system and all paths but the node's, also with a passphrase", async () => {
  await using node = await serve(
    (_, { system, remoteAddress }) =>
      new Response(`${system.nodeId} ${remoteAddress}`, { status: 201 }),
    { passphrase: "q3Vt9sXw-7Lr2-mBd8Kp5z" },
  );
  const statuses = { "/": 201, "/health?x": 200, "/ready": 200, "/metrics": 403, "/pulsing": 426 };
  for (const [path, status] of Object.entries(statuses)) {
    const response = await fetch(`http://${node.addr}${path}`);
    assert.equal((await response.text()).startsWith(`${node.nodeId} 127.0.0.1:`), status === 201);
    assert.equal(response.status, status, path);
  }
});

test("http: the option needs a function and an address", async () => {
  await assert.rejects(pul.actorSystem({ http: echo }), /"http" without "addr"/);
  await assert.rejects(serve({} as never), /"http": expected a function/);
});

test(
  "http: a connection is kept alive, and closed when it is idle or its body stalls",
  async () => {
    await using node = await serve(echo, { limits: { httpIdleTimeoutMs: 500 } });
    await using stalled = new RawHttp(node.addr, head("POST /", "content-length: 9") + "a");
    await using client = new RawHttp(node.addr, head("POST /", "content-length: 1") + "a");
    await client.sees(/<a>/);
    client.socket.write(head("POST /", "transfer-encoding: chunked") + "1\r\nb\r\n0\r\n\r\n");
    await client.sees(/<b>/);
    await Promise.all([client.closed, stalled.closed]);
  },
  { tier: "timed" },
);

test(
  "http: the idle time of a connection counts from its last answer",
  async () => {
    await using node = await serve(echo, { limits: { httpIdleTimeoutMs: 500 } });
    await using client = new RawHttp(node.addr, "");
    for (const text of "abcde") {
      client.socket.write(head("POST /", "content-length: 1") + text);
      await client.sees(new RegExp(`<${text}>`));
      await new Promise((resolve) => setTimeout(resolve, 200));
    }
    await client.closed;
  },
  { tier: "timed" },
);

test("http: a body is the same whether it comes with its head or later, at any size", async () => {
  let body = "";
  await using node = await serve(async (request) =>
    new Response(`${await request.text() === body}`)
  );
  for (const length of [1, 16_384, 16_385, 100_000]) {
    body = "0123456789".repeat(10_000).slice(0, length);
    const start = head("POST /", `content-length: ${length}`, "connection: close");
    for (const early of [length, length - 1, 0]) {
      await using client = new RawHttp(node.addr, start + body.slice(0, early));
      await fetch(`http://${node.addr}/`).then((response) => response.text());
      if (early < length) client.socket.write(body.slice(early));
      await client.closed;
      assert.ok(client.text.endsWith("true"), `${early} of ${length} bytes with the head`);
    }
  }
});

test("http: the body of a request fails if its socket closes before the handler begins", async () => {
  let failure: unknown;
  const application = {
    serves: () => true,
    maxConnections: 1,
    idleTimeoutMs: 60_000,
    onError: () => {},
    async fetch(request: Request) {
      failure = await request.text().catch((error: unknown) => error);
      return new Response();
    },
  };
  // A real socket is rarely that quick.
  const socket = new PassThrough();
  const fields = { socket, method: "POST", url: "/", headers: { "content-length": "9" } };
  const incoming = Object.assign(new PassThrough(), fields);
  const outgoing = Object.assign(new PassThrough(), { socket: null, appendHeader: () => {} });
  const answered = exchange(application, incoming as never, outgoing as never, "client");
  socket.emit("close");
  await eventually(() => failure instanceof Error);
  await answered;
});

test("http: pipelined requests reach the handler in order, each with its own body", async () => {
  const paths: string[] = [];
  await using node = await serve((request, connection) => {
    paths.push(new URL(request.url).pathname);
    return echo(request, connection);
  });
  const post = (path: string) => head(`POST ${path}`, "content-length: 2") + path;
  await using client = new RawHttp(node.addr, post("/a") + head("GET /b") + post("/c"));
  await client.sees(/<\/a>.*<>.*<\/c>/s);
  assert.deepEqual(paths, ["/a", "/b", "/c"]);
});

test("http: a text response leaves with its length, and a middleware can replace it", async () => {
  await using node = await serve(async ({ url }) => {
    const response = textResponse("é", { status: 201 });
    return url.endsWith("/same") ? response : new Response(`${await response.text()}!`, response);
  });
  for (const [path, text, length] of [["same", "é", "2"], ["other", "é!", "3"]]) {
    const response = await fetch(`http://${node.addr}/${path}`);
    const seen = [response.status, response.headers.get("content-length"), await response.text()];
    assert.deepEqual(seen, [201, length, text]);
  }
});

test("http: a request that offers HTTP/2 keeps its body", async () => {
  await using node = await serve(echo);
  const offer = head("POST /", "connection: Upgrade", "upgrade: h2c", "content-length: 2");
  await using client = new RawHttp(node.addr, `${offer}ab`);
  await client.sees(/<ab>/);
});

test("http: a slow client pauses the response, and one that leaves cancels it", async () => {
  let chunks = 0;
  const ends = new Set<string>();
  await using node = await serve((request) => {
    request.signal.onabort = () => ends.add("signal");
    return new Response(
      new ReadableStream({
        pull: (controller) =>
          ++chunks > 2_000 ? controller.close() : controller.enqueue(new Uint8Array(65_536)),
        cancel: () => void ends.add("body"),
      }),
    );
  });
  await using client = new RawHttp(node.addr, head("GET /"));
  client.socket.pause();
  assert.ok(await settled(() => chunks) < 1_000, `${chunks} chunks`);
  client.socket.destroy();
  await eventually(() => ends.size === 2);
});

test("http: an error of the handler is logged, and the client only gets 500", async () => {
  const logged: unknown[] = [];
  const logger = { ...silentLogger, error: (message: string) => void logged.push(message) };
  await using node = await serve(() => Promise.reject(new Error("secret")), { logger });
  const response = await fetch(`http://${node.addr}/`);
  assert.deepEqual([response.status, await response.text()], [500, ""]);
  assert.deepEqual(logged, ["the HTTP handler failed"]);
});

test("http: its connections have their own limit, apart from that of handshakes", async () => {
  await using node = await serve(echo, { limits: { maxHandshakes: 1, maxHttpConnections: 2 } });
  await using first = new RawHttp(node.addr, head("GET /"));
  await first.sees(/<>/);
  await using second = new RawHttp(node.addr, head("GET /"));
  await second.sees(/<>/);
  assert.ok(!first.socket.destroyed);
  await using third = new RawHttp(node.addr, head("GET /"));
  await Promise.all([third.sees(/<>/), first.closed]);
});

test("http: a body that is still unread after the response fails, and does not look complete", async () => {
  let kept: Request | undefined;
  await using node = await serve((
    request,
  ) => (kept ??= request, new Response(`<${request.method}>`)));
  await using client = new RawHttp(node.addr, head("POST /", "content-length: 2") + "a");
  await client.sees(/<POST>/);
  client.socket.write(`b${head("GET /")}`);
  await client.sees(/<GET>/);
  await assert.rejects(kept!.text());
});
