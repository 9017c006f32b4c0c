/** The rules of bulk commands that hold on every backend. */

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import * as pul from "../../mod.ts";
import { declareFates } from "../workflow/finding_rules.ts";
import { inThisProcess } from "./running_command.ts";

/** The output of a bulk command. Figures that are not given are 0. */
export function summary(figures: Record<string, number>): unknown[] {
  return [{ skipped: 0, paused: 0, errors: 0, left: 0, ...figures }];
}

export function listeningNode(): Promise<pul.ActorSystem> {
  return pul.actorSystem({ storage: "memory", addr: "127.0.0.1:0", logger: pul.silentLogger });
}

/** Changes runs while the command waits for its confirmation. */
export async function checkBulk(storage: Parameters<typeof declareFates>[1]): Promise<void> {
  await using system = await listeningNode();
  const { runs, bring, repaired } = declareFates(system, storage);
  const pulsing = inThisProcess({ PULSING_SEEDS: system.addr! });
  const bulk = (words: string, meanwhile = async () => {}) =>
    pulsing(`workflow fate ${words}`, { answer: () => meanwhile().then(() => "y\n") }).values();
  for (const id of ["again", "gone", "mended", "reborn", "same"]) await bring(id, "failed");
  for (const id of ["w1", "w2", "w3"]) await bring(id, "waiting");

  const deleted = await bulk("--delete --state failed", async () => {
    repaired.add("mended");
    for (const id of ["again", "mended"]) await runs.at(id).retry();
    await assert.rejects(runs.at("again").result());
    for (const id of ["gone", "reborn"]) await runs.at(id).$delete();
    for (const id of ["late", "reborn"]) await bring(id, "failed");
  });
  assert.deepEqual(deleted, summary({ matched: 5, deleted: 1, skipped: 4 }));
  assert.equal((await Array.fromAsync(runs.keys())).join(), "again,late,mended,reborn,w1,w2,w3");

  const cancelled = await bulk("--cancel --prefix w --allow-partial", async () => {
    await runs.at("w2").send("go");
    await runs.at("w2").result();
    await runs.at("w3").$delete();
    await bring("w3", "waiting");
  });
  assert.deepEqual(cancelled, summary({ matched: 3, cancelled: 1, skipped: 2 }));
  await assert.rejects(runs.at("w1").result(), { kind: "cancelled" });

  repaired.add("late");
  assert.deepEqual(await bulk("--retry --prefix late"), summary({ matched: 1, retried: 1 }));
  await runs.at("late").result();

  await sleep(3);
  assert.deepEqual(await bulk("--delete --older-than 1d"), summary({ matched: 0, deleted: 0 }));
  assert.deepEqual(await bulk("--delete --older-than 1ms"), summary({ matched: 6, deleted: 6 }));
  assert.deepEqual(await Array.fromAsync(runs.keys()), ["w3"]);
}
