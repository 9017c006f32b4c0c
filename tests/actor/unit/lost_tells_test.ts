import assert from "node:assert/strict";
import { actorStopped } from "../../../lib/actors/actor/cell/stopped_target.ts";
import { LostTells } from "../../../lib/actors/actor/lost_tells.ts";
import { mailboxFull } from "../../../lib/actors/actor/dispatch.ts";
import { ManualClock } from "../../../lib/testing/mod.ts";
import * as pul from "../../../mod.ts";
import { test } from "../../harness.ts";

function open() {
  const clock = new ManualClock();
  const lines: string[] = [];
  const at = (level: string) => (_text: string, fields: pul.LogFields = {}) =>
    void lines.push(`${level} ${fields.actor} ${fields.reason} ${fields.count}`);
  const log = new LostTells(clock, { ...pul.silentLogger, warn: at("warn"), error: at("error") });
  const lose = (actor: string, count: number, error = actorStopped(actor, "node")) => {
    for (let n = 0; n < count; n++) log.add({ actor, method: "note", error });
  };
  return { clock, log, lose, take: () => lines.splice(0) };
}

// Promise in reference/errors.md: Lost tells
test("LostTells logs the first loss of each actor at once, and the rest once a minute", async () => {
  const { clock, lose, take } = open();
  lose("a", 5);
  lose("b", 1);
  assert.deepEqual(take(), ["error a actor-stopped 1", "error b actor-stopped 1"]);
  await clock.advance(60_000);
  lose("a", 2);
  assert.deepEqual(take(), ["error a actor-stopped 4"]);
  await clock.advance(180_000);
  assert.deepEqual(take(), ["error a actor-stopped 2"]);
  lose("a", 1);
  assert.deepEqual(take(), ["error a actor-stopped 1"]);
});

test("LostTells logs what it has counted when it closes, and later losses within a turn", async () => {
  const { clock, log, lose, take } = open();
  lose("a", 5);
  log.close();
  lose("a", 3);
  await clock.settle();
  assert.deepEqual(take().map((line) => line.at(-1)), ["1", "4", "1", "2"]);
});

test("LostTells has a bounded number of entries, whose counts add up", () => {
  const { log, lose, take } = open();
  for (let actor = 0; actor < 1_000; actor++) lose(`actor-${actor}`, 1);
  log.close();
  const counts = take().map((line) => Number(line.split(" ").at(-1)));
  assert.deepEqual([counts.length, counts.reduce((sum, count) => sum + count)], [12, 1_000]);
});

// Promise in reference/errors.md: Lost tells
test("LostTells only warns of an overflow that an option asks for", () => {
  const { lose, take } = open();
  lose("a", 1, mailboxFull({ label: "a", nodeId: "node" }, "drop-oldest"));
  assert.deepEqual(take(), ["warn a mailbox-full 1"]);
});
