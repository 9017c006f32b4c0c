/** Bytes that keep arriving are no reason to go on trusting an old token. */

import assert from "node:assert/strict";
import { Frame, PIECE_BYTES, VERSION } from "../../lib/client/protocol/frames.ts";
import { encode } from "../../lib/client/protocol/values.ts";
import { eventually, test } from "../harness.ts";
import { RawConnection } from "./raw_connection.ts";
import { startSite } from "./site.ts";

/** A connection that has moved some pieces, shows life in every turn, and owes a token. */
async function startLate(pieces: number) {
  const limits = { reidentifyMs: 1, bodyTimeoutMs: 100 };
  const site = await startSite({ identify: () => "ann", limits });
  const connection = await RawConnection.open(site.app, null);
  const timer = setInterval(() => connection.write(Frame.ping, 0), 1);
  const call = (id: number, method: string, ...args: unknown[]) =>
    connection.write(Frame.call, id, ["actor", "desk", method, encode(args)]);
  await new Promise<void>((resolve) => {
    connection.onFrame = (kind) => kind === Frame.welcome && resolve();
    connection.write(Frame.hello, 0, { version: VERSION });
  });
  call(1, "quiet");
  for (let piece = 0; piece < pieces; piece++) connection.write(0, 0, new Uint8Array(PIECE_BYTES));
  const dispose = () => (clearInterval(timer), site[Symbol.asyncDispose]());
  return { site, connection, call, [Symbol.asyncDispose]: dispose };
}

test(
  "gateway: while a token is late, a busy connection gets no items and makes no calls",
  async () => {
    await using late = await startLate(500);
    const { site, connection, call } = late;
    let id = 1;
    await eventually(async () => {
      call(++id, "add", 1, 2);
      await (await site.post("add")).text();
      return !connection.last.has(id);
    });
    call(0xffff, "note", "late");
    site.actor.release();
    await (await site.post("add")).text();
    assert.deepEqual([connection.last.get(1)?.kind, site.counts.notes], [Frame.open, []]);
    connection.write(Frame.hello, 0, { version: VERSION });
    await eventually(() => connection.last.get(1)?.kind === Frame.end && site.counts.notes.length);
  },
  { tier: "timed" },
);

test("gateway: heartbeats delay the check of a token only as long as the moved bytes explain", async () => {
  for (const pieces of [0, 3]) {
    await using late = await startLate(pieces);
    await eventually(() => late.connection.failure()?.status === 408);
  }
});
