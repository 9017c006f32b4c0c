/** A session may end while it runs no statement. The request then goes on in a new session. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { PostgresClient } from "../../lib/databases/postgres/client.ts";
import { postgresOptions } from "../../lib/databases/postgres/options.ts";
import * as pul from "../../mod.ts";
import { IN_PUBLIC, PostgresProcess, urlOf } from "./server.ts";
import { serverTest as test } from "./storages.ts";

/** The message "ReadyForQuery" outside a transaction, with which a login ends. */
const READY = Buffer.from("Z\0\0\0\x05I");

test("postgres: a write whose session has ended right after the login is sent as a first attempt", async () => {
  await using server = await PostgresProcess.start();
  let logins = 0;
  let ending: Promise<void> | undefined;
  await using client = await clientThrough(server, (upstream, downstream) => {
    if (++logins > 1) {
      upstream.pipe(downstream);
      return;
    }
    // The client reads the end of the login and the server's goodbye in one piece.
    const held: Buffer[] = [];
    upstream.on("data", (piece: Buffer) => {
      if (held.length > 0) held.push(piece);
      else if (!piece.subarray(-READY.length).equals(READY)) downstream.write(piece);
      else {
        held.push(piece);
        ending = server.endSessions();
      }
    });
    upstream.on("end", () => downstream.end(Buffer.concat(held)));
  });
  assert.deepEqual(await client.write([["SELECT 1 AS one"]]), {
    results: [{ rows: [{ one: 1 }], count: 1 }],
    isRepeat: false,
  });
  await ending;
  assert.equal(logins, 2);
});

test("postgres: a transaction whose session ends between two statements is stored once", async () => {
  await using server = await PostgresProcess.start();
  await server.sql("CREATE TABLE notes (attempt integer)");
  let hungUp: Promise<unknown> | undefined;
  await using client = await clientThrough(server, (upstream, downstream) => {
    // Only the client closes this socket, when it has read the server's goodbye.
    upstream.pipe(downstream, { end: false });
    hungUp = new Promise((resolve) => downstream.on("close", resolve));
  });
  let attempts = 0;
  for (const next of ["a statement", "the commit"]) {
    const doomed = attempts + 1;
    await client.transaction(async (send, isRepeat) => {
      assert.equal(isRepeat, false);
      await send(["INSERT INTO notes VALUES ($1)", ++attempts]);
      if (attempts === doomed) await Promise.all([hungUp, server.endSessions()]);
      if (next === "a statement") await send(["SELECT 1"]);
    });
  }
  assert.deepEqual(await server.sql("SELECT * FROM notes ORDER BY 1"), [
    { attempt: 2 },
    { attempt: 4 },
  ]);
});

/** A client behind a proxy. For each connection, `passAnswers` forwards what the server sends. */
async function clientThrough(
  server: PostgresProcess,
  passAnswers: (upstream: Socket, downstream: Socket) => void,
) {
  const sockets: Socket[] = [];
  const proxy = createServer((downstream) => {
    const upstream = connect(server.port, "127.0.0.1");
    sockets.push(downstream.on("error", () => {}), upstream.on("error", () => {}));
    downstream.on("data", (piece) => upstream.write(piece));
    passAnswers(upstream, downstream);
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  const url = `${urlOf(`127.0.0.1:${Object(proxy.address()).port}`)}?sslmode=disable`;
  const node = { nodeId: "one", clock: pul.systemClock, logger: pul.silentLogger };
  const options = postgresOptions({ url, retryForMs: 120_000, requestTimeoutMs: 120_000 });
  const client = new PostgresClient(options, node, IN_PUBLIC);
  return Object.assign(client, {
    async [Symbol.asyncDispose]() {
      await client.close();
      for (const socket of sockets) socket.destroy();
      await new Promise((resolve) => proxy.close(resolve));
    },
  });
}
