/** Many pages that connect at the same moment are served, and silent connections stay bounded. */

import assert from "node:assert/strict";
import { Frame, VERSION } from "../../lib/client/protocol/frames.ts";
import { gateway } from "../../lib/gateway/mod.ts";
import { TestCluster } from "../../lib/testing/mod.ts";
import * as pul from "../../mod.ts";
import { eventually, test } from "../harness.ts";
import { head, RawHttp } from "../transports/raw_http.ts";
import { RawConnection } from "./raw_connection.ts";

/** A logger that keeps the fields of its warnings about closed connections. */
function noting() {
  const warnings: unknown[] = [];
  const warn = (message: string, fields?: pul.LogFields) => {
    if (message.includes("was closed")) warnings.push(fields);
  };
  return { warnings, logger: { ...pul.silentLogger, warn } };
}

function serve(logger: pul.Logger, maxHttpConnections: number): Promise<pul.ActorSystem> {
  const limits = { maxHandshakes: 5, maxHttpConnections, handshakeTimeoutMs: 60_000 };
  return pul.actorSystem({ addr: "127.0.0.1:0", http: () => new Response("<>"), logger, limits });
}

test("a port answers requests that arrive together, also above maxHandshakes", async () => {
  const { warnings, logger } = noting();
  await using node = await serve(logger, 100);
  await using stack = new AsyncDisposableStack();
  const pages = Array.from({ length: 80 }, () => stack.use(new RawHttp(node.addr, head("GET /"))));
  for (const page of pages) await page.sees(/<>/);
  assert.deepEqual(warnings, []);
});

test(
  "a port with a handler closes silent connections down to maxHandshakes, and warns",
  async () => {
    const { warnings, logger } = noting();
    await using node = await serve(logger, 10);
    await using stack = new AsyncDisposableStack();
    const silent = Array.from({ length: 40 }, () => stack.use(new RawHttp(node.addr, "")));
    const open = () => silent.filter(({ socket }) => !socket.destroyed).length;
    await eventually(() => open() === 5, { what: "5 open ones", timeoutMs: 30_000 });
    assert.deepEqual(warnings, [{ maxHandshakes: 5 }]);
  },
  { tier: "slow" },
);

test("a port warns when it closes a connection at maxHttpConnections", async () => {
  const { warnings, logger } = noting();
  await using node = await serve(logger, 1);
  await using first = new RawHttp(node.addr, head("GET /"));
  await first.sees(/<>/);
  await using _second = new RawHttp(node.addr, head("GET /"));
  await first.closed;
  assert.deepEqual(warnings, [{ maxHttpConnections: 1 }]);
});

test("a gateway waits a moment for a crowd to greet, and then bounds the silent", async () => {
  const { warnings, logger } = noting();
  await using cluster = await TestCluster.start(1, { logger });
  const { system } = cluster.at(0);
  const app = gateway({ actors: { desk: ["echo"] }, system, limits: { maxConnections: 100 } });
  const pages: RawConnection[] = [];
  for (let n = 0; n < 1_200; n++) pages.push(await RawConnection.open(app, null));
  await cluster.advance(500);
  const greeting = pages.splice(0, 100);
  for (const page of greeting) page.write(Frame.hello, 0, { version: VERSION });
  await cluster.advance(3_000);
  assert.ok(greeting.every((page) => !page.isClosed && page.last.get(0)?.kind === Frame.welcome));
  assert.equal(pages.filter(({ isClosed }) => !isClosed).length, 1_024);
  assert.equal(warnings.length, 1);
});
