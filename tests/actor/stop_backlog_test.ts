/** A stop lets the actor handle the messages that it has accepted, or says that it could not. */

import assert from "node:assert/strict";
import { TestCluster } from "../../lib/testing/mod.ts";
import * as pul from "../../mod.ts";
import { test } from "../harness.ts";

class Journal {
  static lines: number[] = [];
  async write(line: number, ms: number): Promise<void> {
    await new Promise((resolve) => setTimeout(resolve, ms));
    Journal.lines.push(line);
  }
  async adopt(): Promise<pul.ActorProxy<Journal>> {
    return await pul.context().spawn(Journals);
  }
  async stopItself(): Promise<void> {
    await new Promise((resolve) => setTimeout(resolve, 10));
    await pul.context().self.asAny().$stop();
  }
}
const Journals = pul.remote(Journal, { name: "BacklogJournal", concurrency: "sequential" });

async function scene() {
  Journal.lines = [];
  const cluster = await TestCluster.start(1, { logger: pul.silentLogger });
  const { system } = cluster.at(0);
  const fill = async (journal: pul.ActorProxy<Journal>, count: number, ms: number) => {
    for (let line = 0; line < count; line++) await pul.tell(journal).write(line, ms);
  };
  return { cluster, system, fill, [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose]() };
}

const STOPS: Readonly<
  Record<string, (journal: pul.ActorProxy<Journal>, system: pul.ActorSystem) => PromiseLike<void>>
> = {
  "await using": (journal) => journal[Symbol.asyncDispose](),
  "$stop()": (journal) => journal.$stop(),
  "system.stop": (_, system) => system.stop("journal"),
};

for (const [way, stop] of Object.entries(STOPS)) {
  test(`${way} handles the accepted tells first`, async () => {
    await using all = await scene();
    const journal = await Journals.spawn({ system: all.system, name: "journal" });
    await all.fill(journal, 100, 2);
    await all.cluster.run(stop(journal, all.system));
    assert.equal(Journal.lines.length, 100);
  });

  test(`${way} rejects if messages remain after shutdownTimeoutMs`, async () => {
    await using all = await scene();
    const { cluster, system } = all;
    const journal = await Journals.spawn({ system, name: "journal" });
    await all.fill(journal, 100, 110);
    const beganAt = cluster.now();
    await assert.rejects(cluster.run(stop(journal, system)), { kind: "limit-exceeded" });
    assert.ok(cluster.now() - beganAt < 5_300);
    assert.equal(Journal.lines.length, 46, "the running call may finish");
    await Journals.spawn({ system, name: "journal" }); // the name is free
  });
}

test("drain: true outlasts the limit, and drain: false discards the backlog", async () => {
  for (const [drain, expected] of [[true, 100], [false, 1]] as const) {
    await using all = await scene();
    const journal = await Journals.spawn({ system: all.system });
    await all.fill(journal, 100, 110);
    await all.cluster.run(journal.$stop({ drain }), { withinMs: 20_000 });
    assert.equal(Journal.lines.length, expected);
  }
});

test("a child handles its accepted tells before its parent stops", async () => {
  await using all = await scene();
  const parent = await Journals.spawn({ system: all.system });
  await all.fill(await parent.adopt(), 100, 2);
  await all.cluster.run(parent.$stop());
  assert.equal(Journal.lines.length, 100);
});

test("an actor that awaits its own stop gets a call cycle, and handles its backlog", async () => {
  await using all = await scene();
  const journal = await Journals.spawn({ system: all.system });
  const outcome = journal.stopItself().catch((error) => error.kind);
  await all.fill(journal, 10, 2);
  assert.equal(await all.cluster.run(outcome), "call-cycle");
  await all.cluster.advance(100);
  assert.equal(Journal.lines.length, 10);
});

test("the stop of a pool handles its waiting calls, and rejects if some remain", async () => {
  for (const [ms, kind] of [[10, undefined], [1_100, "limit-exceeded"]] as const) {
    await using all = await scene();
    const pool = await all.cluster.run(
      Journals.pool({ system: all.system, size: 1, placement: "local" }),
    );
    const calls = Promise.allSettled(Array.from({ length: 10 }, (_, line) => pool.write(line, ms)));
    assert.equal(await all.cluster.run(pool.$stop()).catch((error) => error.kind), kind);
    const answered = (await calls).filter(({ status }) => status === "fulfilled");
    assert.equal(answered.length === 10, kind === undefined);
  }
});

for (const [way, stop] of Object.entries(STOPS)) {
  test(`${way} does not overtake the tells that an interceptor delays`, async () => {
    await using all = await scene();
    const journal = await Journals.spawn({ system: all.system, name: "journal" });
    using _slow = all.system.use(async (_call, next) => {
      await new Promise((resolve) => setTimeout(resolve, 1));
      return await next();
    });
    await all.cluster.run((async () => {
      for (const line of [0, 1, 2]) void pul.tell(journal).write(line, 1);
      await stop(journal, all.system);
    })());
    assert.deepEqual(Journal.lines, [0, 1, 2]);
  });
}
