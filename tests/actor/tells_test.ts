/** A tell whose receiver is gone is logged. Only its sender's own fault is an ordinary rejection. */

import assert from "node:assert/strict";
import { StoppedTarget } from "../../lib/actors/actor/cell/stopped_target.ts";
import { LostTells } from "../../lib/actors/actor/lost_tells.ts";
import { ManualClock } from "../../lib/testing/mod.ts";
import {
  ChildProcess,
  ownRuntime,
  runtimeCommand,
} from "../../lib/testing/processes/child_process.ts";
import * as pul from "../../mod.ts";
import { eventually, runtime, skip, test } from "../harness.ts";
import { ManualNodes } from "../link/manual_nodes.ts";
import { collectInto } from "../tools/other_runtime.ts";
import { unhandled } from "./unhandled.ts";

class Sync {
  echo(n: number): number {
    return n;
  }
}

test("what is told in vain is logged: to a stopped actor, and what its handler throws", async () => {
  const lines: string[] = [];
  const ignore = () => {};
  const logger = {
    debug: ignore,
    info: ignore,
    warn: ignore,
    error: (text: string) => lines.push(text),
  };
  await using system = await pul.actorSystem({ logger });
  const ref = await system.spawn({
    receive: () => {
      throw new Error("boom");
    },
  }, { name: "short" });
  await ref.tell(1);
  await eventually(() => lines.includes("a tell failed"));
  await system.stop("short");
  await ref.tell(2).catch(ignore);
  assert.ok(lines.includes("tells were lost"));
});

test("an un-awaited tell to a stopped actor with an interceptor is not an unhandled rejection", async () => {
  const nodes = await ManualNodes.listening(1);
  await using _ = nodes;
  const cell = await nodes.at(0).spawn(Sync);
  await nodes.now(cell.stop());
  using __ = nodes.at(0).node.intercept((_call, next) => next());
  assert.deepEqual(await unhandled(() => void cell.ref.tell(1)), []);
});

test("an un-awaited tell to an unreachable node is not an unhandled rejection", async () => {
  const nodes = await ManualNodes.listening(1);
  await using _ = nodes;
  const ref = nodes.at(0).refs.refTo({
    actorId: "1".repeat(32),
    nodeId: "2".repeat(32),
    path: undefined,
    address: "127.0.0.1:9",
    className: undefined,
  });
  assert.deepEqual(
    await unhandled(async () => {
      void ref.tell(1);
      await nodes.clock.settle();
    }),
    [],
  );
});

const LOUD = "an un-awaited tell that cannot be encoded is an unhandled rejection";
if (runtime === "bun") skip(LOUD, "bun test lets nobody listen for them");
else {test(LOUD, async () => {
    const nodes = await ManualNodes.listening(2);
    await using _ = nodes;
    const ref = nodes.at(0).refTo(await nodes.at(1).spawn(Sync));
    await nodes.now(ref.asType(Sync).echo(1));
    const reasons = await unhandled(async () => {
      void ref.tell(() => 1);
      await nodes.clock.settle();
    });
    assert.deepEqual(reasons.map((reason) => pul.isPulsingError(reason, "not-encodable")), [true]);
  });}

test("an un-awaited tell to a stopped target is not an unhandled rejection", async () => {
  const end = { id: "1".repeat(32), nodeId: "2".repeat(32), reason: "stopped" } as const;
  const target = new StoppedTarget(
    {
      path: undefined,
      actorId: end.id,
      nodeId: end.nodeId,
      address: undefined,
      className: undefined,
    },
    end,
    new LostTells(new ManualClock(), pul.silentLogger),
  );
  assert.deepEqual(await unhandled(() => void new pul.ActorRef(target).tell(1)), []);
});

async function linesOf(ending: string): Promise<string[]> {
  const lines: string[] = [];
  await using child = new ChildProcess({
    command: await runtimeCommand(ownRuntime),
    script: new URL("lost_at_exit_script.ts", import.meta.url),
    env: { ENDING: ending, NO_COLOR: "1" },
    onLine: collectInto(lines),
  });
  await child.ended;
  return lines;
}

test("lost tells that were only counted are logged when a script ends by itself", async () => {
  assert.deepEqual(await linesOf("none"), ["actor-stopped 1", "actor-stopped 9"]);
});

test("an ignored tell to an entity does not end a program that shuts down at once", async () => {
  assert.deepEqual((await linesOf("shutdown")).filter((line) => !/^[a-z-]+ 1$/.test(line)), []);
});
