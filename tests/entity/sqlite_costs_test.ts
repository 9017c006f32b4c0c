/** What a call to an entity asks of SQLite. `deno task check syncs` counts its syncs. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { test } from "../harness.ts";
import { countStatements } from "../sqlite/statement_count.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";

class Counter {
  state = { count: 0 };
  add() {
    return ++this.state.count;
  }
}

test("entity sqlite: a call that writes takes 4 statements, whichever key was written last", async () => {
  await using folder = await temporaryFolder();
  await using system = await pul.actorSystem({ storage: "memory" });
  const counters = pul.entity(Counter, {
    name: "Counter",
    system,
    backend: "sqlite",
    storagePath: folder.path,
  });
  for (const key of "ab") await counters.at(key).add();
  for (const keys of ["aaaa", "baba"]) {
    const counts = [];
    for (const key of keys) counts.push(await countStatements(() => counters.at(key).add()));
    // The fewest of several tries, since the node's timers run statements too.
    assert.ok(Math.min(...counts) <= 4, `${keys}: ${counts}`);
  }
});

class Log {
  lines = pul.storedList<string>();
  add(...lines: string[]) {
    this.lines.push(...lines);
  }
  all() {
    return this.lines.slice();
  }
}

test("entity sqlite: an append finds its list after another process has imported the key", async () => {
  await using folder = await temporaryFolder();
  await using one = await pul.actorSystem({ storage: "memory", logger: pul.silentLogger });
  await using other = await pul.actorSystem({ storage: "memory", logger: pul.silentLogger });
  const declare = (system: pul.ActorSystem) =>
    pul.entity(Log, { name: "Log", system, storagePath: folder.path });
  const here = declare(one).at("a", { system: one });
  const logs = declare(other);
  const there = logs.at("a", { system: other });
  await here.add("1");
  await here.add("2", "3", "4", "5", "6", "7");
  const exported = await new Response(logs.export({ system: other })).bytes();
  await there.$delete();
  await logs.import(exported, { system: other });
  await here.add("8");
  assert.deepEqual(await there.all(), [..."12345678"]);
});
