/** The live streams of entities on another node, when their gateway shuts down. */

import assert from "node:assert/strict";
import { connect } from "../../lib/client/mod.ts";
import * as pul from "../../mod.ts";
import { eventually, test } from "../harness.ts";
import { startSite } from "./site.ts";

test("gateway: a shutdown ends live streams, even one that opens late, and waits for others", async () => {
  const gate = Promise.withResolvers<void>();
  const signals: AbortSignal[] = [];
  class Room {
    async *presence(): AsyncGenerator<string> {
      yield "ann";
      await new Promise(() => {});
    }
    async late(): Promise<AsyncGenerator<string>> {
      signals.push(pul.context().signal);
      await gate.promise;
      return this.presence();
    }
    async *answer(): AsyncGenerator<string> {
      yield "first";
      await gate.promise;
      yield "last";
    }
  }
  const warnings: string[] = [];
  const logger = { ...pul.silentLogger, warn: (message: string) => void warnings.push(message) };
  const limits = { shutdownTimeoutMs: 600_000 }; // a shutdown that waits for them fails here
  const entities = { Room: ["presence", "late", "answer"] };
  await using site = await startSite({ entities }, "node port", { limits, logger });
  await using system = await pul.actorSystem({
    storage: "memory",
    addr: "127.0.0.1:0",
    seeds: [site.addr],
    logger: pul.silentLogger,
  });
  pul.entity(Room, { name: "Room", system, live: ["presence", "late"] });
  await using cluster = await connect(site.url, { reconnectMs: 1 });
  const room = cluster.entity<typeof Room>("Room").at("lobby");
  const [presence, answer] = [room.presence(), room.answer()];
  await Promise.all([presence.next(), answer.next()]);
  const late = room.late();
  await eventually(() => signals.length === 1);

  const shutdown = site.system.shutdown();
  const ended = { kind: "shutdown", retryable: true };
  await assert.rejects(presence.next(), ended);
  gate.resolve();
  await assert.rejects(Array.fromAsync(await late), ended);
  assert.deepEqual(await Array.fromAsync(answer), ["last"]);
  await shutdown;
  await eventually(() => signals[0]!.aborted);
  assert.deepEqual(warnings.filter((one) => !one.includes("was blocked")), []);
});
