/** After a retry, no item of a batch gets the sleep, the wait or the event of another. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { CONTROL, type RunControl } from "../../lib/services/workflow/run_control.ts";
import { WARNINGS } from "../../lib/services/workflow/warnings.ts";
import { test } from "../harness.ts";
import { type Body, DAY, ONCE, pause, Rig } from "./rig.ts";

type Run = pul.WorkflowContext;
type Item = (run: Run, key: string) => Promise<unknown>;

const KEYS = ["ann", "bob", "cy", "di"];
const from = "ask#=bob";
const RETRIES: pul.RetryOptions[] = [
  {},
  { force: true },
  { from },
  { from, onlyItem: true },
  { from, force: true },
];

/** A batch whose steps fail while they are `down`. It throws at its end if an item has failed. */
class Batch {
  down = new Set(["ask bob"]);
  /** The time and the value of each step that has succeeded, by such as `"ask bob"`. */
  readonly done = new Map<string, { at: number; value: unknown }>();
  /** How long a step takes. */
  readonly ms = new Map<string, number>();

  async work(name: string, value?: unknown): Promise<void> {
    await pause(this.ms.get(name) ?? 0);
    assert.ok(!this.down.has(name), "down");
    this.done.set(name, { at: Date.now(), value });
  }

  step(run: Run, name: string, key: string, value?: unknown): Promise<void> {
    return run.step(name, () => this.work(`${name} ${key}`, value), { ...ONCE, key });
  }

  body(item: Item, { lanes = 1, after }: { lanes?: number; after?: Body } = {}): Body {
    return async (run, child?: string) => {
      if (child) return await run.step("work", () => this.work(child), ONCE);
      const keys = [...KEYS];
      let failures = 0;
      await Promise.all(Array.from({ length: lanes }, async () => {
        for (let key = keys.shift(); key; key = keys.shift()) {
          await item(run, key).catch(() => failures++);
        }
      }));
      const result = await after?.(run);
      if (failures > 0) throw new Error("some items have failed");
      return result;
    };
  }

  /** Like `body`, and then calls `second` with the keys whose step `"ask"` has succeeded. */
  twoLoops(second: (run: Run, keys: string[]) => Promise<unknown>): Body {
    return async (run) => {
      const keys: string[] = [];
      for (const key of KEYS) await this.step(run, "ask", key).then(() => keys.push(key), () => {});
      await second(run, keys);
      assert.deepEqual(keys, KEYS, "some items have failed");
    };
  }

  /** Starts the run, sends it events of one name, and ends the outage once the run has failed. */
  async fail(rig: Rig, name = "", values: readonly string[] = []): Promise<pul.WorkflowRun> {
    const run = await rig.started();
    for (const value of values) await run.send(name, value);
    await assert.rejects(run.result(), /some items/);
    this.down.clear();
    return run;
  }

  valuesOf(name: string): unknown[] {
    return KEYS.map((key) => this.done.get(`${name} ${key}`)?.value);
  }

  daysBetween(first: string, second: string): number[] {
    const at = (name: string) => this.done.get(name)?.at ?? NaN;
    return KEYS.map((key) => Math.round((at(`${second} ${key}`) - at(`${first} ${key}`)) / DAY));
  }
}

async function expectWait(rig: Rig, name: string): Promise<void> {
  await rig.cluster.advance(1_000);
  const { state, waitingFor } = await rig.at().status();
  assert.deepEqual({ state, waitingFor }, { state: "waiting", waitingFor: [name] });
}

/** Answers one wait for `"approve"` after the other, each after a crash. */
async function approve(rig: Rig, keys: readonly string[]): Promise<void> {
  for (const key of keys) {
    await expectWait(rig, "approve");
    await rig.crash();
    await rig.at().send("approve", key);
  }
}

function warningsOf(rig: Rig): string[] {
  return rig.warnings.filter((text) => /replay|count|retried/.test(text));
}

for (const hasKey of [false, true]) {
  const form = hasKey ? "with a key" : "without a key";
  const own = (key: string) => hasKey ? { key } : {};

  test(`a retried item has its own sleep ${form}, after any retry and a crash`, async () => {
    for (const [lanes, options] of [1, 2, 4].flatMap((n) => RETRIES.map((o) => [n, o] as const))) {
      const batch = new Batch();
      const body = batch.body(async (run, key) => {
        await batch.step(run, "ask", key);
        await run.sleep("grace", { afterMs: DAY, ...own(key) });
        await batch.step(run, "close", key);
      }, { lanes });
      await using rig = await Rig.start(body, { version: 1 });
      const run = await batch.fail(rig);
      await run.retry(options);
      await rig.cluster.advance(1_000);
      await rig.crash();
      await run.result();
      assert.ok(batch.daysBetween("ask", "close").every((days) => days >= 1));
      assert.equal(batch.daysBetween("ask", "close")[1], 1);
      assert.equal((await rig.steps()).filter((step) => step.startsWith("grace")).length, 4);
      assert.deepEqual(warningsOf(rig), []);
    }
  });

  test(`a retried item has its own wait ${form}, after any retry and a crash`, async () => {
    for (const options of RETRIES) {
      const batch = new Batch();
      const body = batch.body(async (run, key) => {
        await batch.step(run, "ask", key);
        const { value } = await run.waitFor(["approve", "reject"], own(key));
        await batch.step(run, "pay", key, value);
      });
      await using rig = await Rig.start(body, { version: 1 });
      const run = await batch.fail(rig, "approve", ["ann", "cy", "di"]);
      await run.retry(options);
      await rig.cluster.advance(1_000);
      await rig.crash();
      assert.deepEqual((await run.status()).waitingFor, ["approve", "reject"]);
      await run.send("approve", "bob");
      await run.result();
      assert.deepEqual(batch.valuesOf("pay"), KEYS);
      // With the later items dropped, the run cannot know that they will come to their waits.
      const isUnsure = !hasKey && options.from && options.force;
      assert.deepEqual(warningsOf(rig), isUnsure ? [WARNINGS.waitsAnew] : []);
    }
  });

  test(`a wait ${form} in a catch keeps its event from the items that fail later`, async () => {
    const batch = new Batch();
    const decisions = new Map<string, unknown>();
    const body = batch.body(async (run, key) => {
      await batch.step(run, "ask", key);
      await batch.step(run, "pay", key).catch(async (error) => {
        decisions.set(key, await run.waitFor("decide", own(key)));
        throw error;
      });
    });
    await using rig = await Rig.start(body, { version: 1 });
    batch.down = new Set(["pay ann", "pay bob", "ask di"]);
    const run = await batch.fail(rig, "decide", ["ann", "bob"]);
    await run.retry({ from: "pay#=ann" });
    await assert.rejects(run.result(), /some items/);
    batch.down.add("pay di");
    await run.retry();
    await expectWait(rig, "decide");
    await run.send("decide", "di");
    await assert.rejects(run.result(), /some items/);
    assert.deepEqual([...decisions], [["ann", "ann"], ["bob", "bob"], ["di", "di"]]);
  });
}

test("a retried child has its own wait, and does not get the timeout of another", async () => {
  const batch = new Batch();
  const body = batch.body(async (run, key) => {
    await run.child("ask", pul.workflow("w"), { key, args: [`ask ${key}`] });
    const answer = await run.waitFor("approve", { timeoutMs: DAY }).catch(() => "nobody");
    await batch.step(run, "pay", key, answer);
  });
  await using rig = await Rig.start(body, { version: 1 });
  const run = await batch.fail(rig, "approve", ["ann"]);
  await run.retry({ from });
  await expectWait(rig, "approve");
  await run.send("approve", "bob");
  await run.result();
  assert.deepEqual(batch.valuesOf("pay"), ["ann", "bob", "nobody", "nobody"]);
});

test("items keep their waits through several retries in any order", async () => {
  const batch = new Batch();
  const body = batch.body(async (run, key) => {
    await batch.step(run, "ask", key);
    const answers = [await run.waitFor("approve"), await run.waitFor("approve")];
    await batch.step(run, "pay", key, answers.join());
  });
  await using rig = await Rig.start(body, { version: 1 });
  batch.down = new Set(["ask ann", "ask cy", "pay bob"]);
  const run = await batch.fail(rig, "approve", ["bob", "bob", "di", "di"]);
  batch.down.add("pay cy");
  for (const key of ["cy", "ann"]) {
    await run.retry({ from: `ask#=${key}`, onlyItem: true });
    await expectWait(rig, "approve");
    await run.send("approve", key);
    await rig.crash();
    await run.send("approve", key);
    await assert.rejects(run.result(), /some items/);
  }
  batch.down.clear();
  await run.retry();
  await run.result();
  assert.deepEqual(batch.valuesOf("pay"), KEYS.map((key) => `${key},${key}`));
});

test("a retried item keeps its last wait when the items around it are retried later", async () => {
  const batch = new Batch();
  const body = batch.body(async (run, key) => {
    await batch.step(run, "ask", key);
    batch.done.set(`answer ${key}`, { at: 0, value: await run.waitFor("approve") });
  });
  await using rig = await Rig.start(body, { version: 1 });
  batch.down.add("ask ann").add("ask cy");
  const run = await batch.fail(rig, "approve", ["di"]);
  await run.retry({ from, onlyItem: true });
  await approve(rig, ["bob"]);
  await assert.rejects(run.result(), /some items/);
  await run.retry();
  await approve(rig, ["ann", "cy"]);
  await run.result();
  assert.deepEqual(batch.valuesOf("answer"), KEYS);
});

test("a sleep that paces the loop runs again only after the retried item", async () => {
  for (const isFirst of [true, false]) {
    const batch = new Batch();
    const body = batch.body(async (run, key) => {
      if (isFirst) await run.sleep("pace", { afterMs: DAY });
      await batch.step(run, "ask", key).finally(() =>
        isFirst || run.sleep("pace", { afterMs: DAY })
      );
    });
    await using rig = await Rig.start(body, { version: 1 });
    const run = await batch.fail(rig);
    await run.retry();
    await run.result();
    const { endedAt = NaN } = await run.status();
    assert.equal(Math.round((endedAt - (batch.done.get("ask bob")?.at ?? NaN)) / DAY), 1);
    assert.deepEqual(warningsOf(rig), []);
  }
});

test("a wait before an item's first step stays with that item, in any number of lanes", async () => {
  for (const lanes of [1, 2, 4]) {
    const batch = new Batch();
    const body = batch.body(async (run, key) => {
      await batch.step(run, "ask", key, await run.waitFor(`approve:${key}`));
    }, { lanes });
    await using rig = await Rig.start(body, { version: 1 });
    for (const key of KEYS) batch.ms.set(`ask ${key}`, key === "ann" ? 10 : 20);
    batch.down = new Set(["ask ann", "ask bob"]);
    const run = await rig.started();
    for (const key of KEYS) await run.send(`approve:${key}`, key);
    await assert.rejects(run.result(), /some items/);
    batch.down.clear();
    batch.ms.set("ask ann", 500);
    await run.retry();
    await run.result();
    assert.deepEqual(batch.valuesOf("ask"), KEYS);
  }
});

test("the wait after a parallel batch keeps its event, whichever item ends last", async () => {
  for (const options of [{}, { from: "list#1", force: true }]) {
    const batch = new Batch();
    const items = batch.body((run, key) => batch.step(run, "ask", key), {
      lanes: 4,
      after: (run) => run.waitFor("publish"),
    });
    await using rig = await Rig.start((run) => run.step("list", () => {}).then(() => items(run)));
    batch.down.add("ask cy");
    batch.ms.set("ask cy", 100);
    const run = await batch.fail(rig, "publish", ["yes"]);
    batch.ms.set("ask bob", 500);
    await run.retry(options);
    assert.equal(await run.result(), "yes");
    assert.deepEqual(warningsOf(rig), []);
  }
});

test("the waits of a branch beside the batch keep their events", async () => {
  const batch = new Batch();
  const items = batch.body(async (run, key) => {
    await batch.step(run, "ask", key);
    await run.sleep("grace", { afterMs: 100 });
  });
  await using rig = await Rig.start(async (run) => {
    const notes: unknown[] = [];
    const listen = async () => {
      while (notes.length < 3) {
        await run.sleep("rest", { afterMs: 70 });
        notes.push(await run.waitFor("note"));
      }
    };
    await Promise.all([listen(), items(run)]);
    return notes;
  }, { version: 1 });
  const run = await batch.fail(rig, "note", ["1", "2", "3"]);
  await run.retry();
  assert.deepEqual(await run.result(), ["1", "2", "3"]);
});

test("a retried item does not go on with the next item's first event", async () => {
  const batch = new Batch();
  const body = batch.body(async (run, key) => {
    await batch.step(run, "ask", key, await run.waitFor("approve"));
    await batch.step(run, "pay", key, await run.waitFor("approve"));
  });
  await using rig = await Rig.start(body, { version: 1 });
  const run = await batch.fail(rig, "approve", ["ann", "ann", "bob", "cy", "cy", "di", "di"]);
  await run.retry();
  await approve(rig, ["bob", "cy"]);
  await run.result();
  assert.deepEqual([batch.valuesOf("ask"), batch.valuesOf("pay")], [KEYS, KEYS]);
});

test("a retry from a wait with a key that has timed out repeats only its item", async () => {
  const batch = new Batch();
  const body = batch.body(async (run, key) => {
    const answer = await run.waitFor(`approve:${key}`, { key, timeoutMs: DAY });
    await batch.step(run, "pay", key, answer);
  });
  await using rig = await Rig.start(body, { version: 1 });
  const run = await rig.started();
  for (const key of ["ann", "cy", "di"]) await run.send(`approve:${key}`, key);
  await assert.rejects(run.result(), /some items/);
  batch.done.clear();
  await run.retry({ from: "approve:bob#=bob" });
  await run.send("approve:bob", "bob");
  await run.result();
  assert.deepEqual([...batch.done.keys()], ["pay bob"]);
});

test("a wait that has timed out before the first key does not get the next item's event", async () => {
  const batch = new Batch();
  const body = batch.body(async (run, key) => {
    await batch.step(run, "pay", key, await run.waitFor("approve", { timeoutMs: 5_000 }));
  });
  await using rig = await Rig.start(body, { version: 1 });
  const run = await rig.started();
  await rig.cluster.advance(6_000);
  for (const key of KEYS.slice(1)) await run.send("approve", key);
  await assert.rejects(run.result(), /some items/);
  await run.retry({ from: "approve#1", force: true });
  await expectWait(rig, "approve");
  batch.down.add("pay ann");
  await run.send("approve", "ann");
  await rig.cluster.advance(1_000);
  await run.send("approve", "bob");
  await assert.rejects(run.result(), /some items/);
  batch.down.clear();
  await run.retry();
  await run.result();
  assert.deepEqual(batch.valuesOf("pay"), KEYS);
});

test("items whose first waits have all timed out do not get the last item's event", async () => {
  const batch = new Batch();
  const body = batch.body(async (run, key) => {
    await batch.step(run, "pay", key, await run.waitFor("approve", { timeoutMs: 60_000 }));
  });
  await using rig = await Rig.start(body);
  const run = await rig.started();
  await rig.cluster.advance(200_000);
  await run.send("approve", "di");
  await assert.rejects(run.result(), /some items/);
  await run.retry({ from: "approve#1", force: true });
  for (const key of KEYS) {
    await expectWait(rig, "approve");
    await run.send("approve", key);
  }
  await run.result();
  assert.deepEqual(batch.valuesOf("pay"), KEYS);
  assert.ok(rig.warnings.includes(WARNINGS.waitsAnew), rig.warnings.join());
});

test("an item that has timed out at a wait of its own does not get the next item's event", async () => {
  const batch = new Batch();
  const body = batch.body(async (run, key) => {
    await run.waitFor(`submit:${key}`, { timeoutMs: 60_000 });
    await batch.step(run, "pay", key, await run.waitFor("approve"));
  });
  await using rig = await Rig.start(body);
  const run = await rig.started();
  await rig.cluster.advance(200_000);
  await run.send("submit:di");
  await run.send("approve", "di");
  await assert.rejects(run.result(), /some items/);
  await run.retry({ from: "submit:ann#1", force: true });
  for (const key of KEYS) await run.send(`submit:${key}`);
  await approve(rig, KEYS);
  await run.result();
  assert.deepEqual(batch.valuesOf("pay"), KEYS);
  assert.ok(rig.warnings.includes(WARNINGS.waitsAnew), rig.warnings.join());
});

test("an item that was refused before the first key does not get the next item's event", async () => {
  const batch = new Batch();
  batch.down.add("pay bob");
  let list = ["ann", "bob"];
  await using rig = await Rig.start(async (run) => {
    for (const key of await run.step("list", () => list)) {
      const answer = await run.waitFor("approve");
      if (answer !== "no") await batch.step(run, "pay", key, answer);
    }
  });
  const run = await rig.started();
  for (const answer of ["no", "bob"]) await run.send("approve", answer);
  await assert.rejects(run.result(), /down/);
  list = ["cy", "ann"];
  await run.retry({ from: "list#1", force: true });
  await expectWait(rig, "approve");
  assert.equal(batch.done.size, 0);
  assert.ok(rig.warnings.includes(WARNINGS.waitsAnew), rig.warnings.join());
});

test("a run that collects several events before its one key keeps them in a retry", async () => {
  for (const options of [{}, { from: "policy#1", force: true }]) {
    const batch = new Batch();
    batch.down.add("pay order");
    await using rig = await Rig.start(async (run) => {
      const quorum = await run.step("policy", () => 2);
      const signers = [];
      while (signers.length < quorum) signers.push(await run.waitFor("sign"));
      await batch.step(run, "pay", "order", signers);
    });
    const run = await rig.started();
    for (const key of ["ann", "bob"]) await run.send("sign", key);
    await assert.rejects(run.result(), /down/);
    batch.down.clear();
    await run.retry(options);
    await rig.cluster.advance(1_000);
    assert.deepEqual(batch.done.get("pay order")?.value, ["ann", "bob"]);
  }
});

test("a single wait before the first key keeps its event in a later round too", async () => {
  const batch = new Batch();
  batch.down.add("publish draft-1");
  let drafts = 0;
  await using rig = await Rig.start(async (run, isLater?: boolean) => {
    if (!isLater) return run.continueWith(true);
    const id = await run.step("draft", () => `draft-${++drafts}`);
    await batch.step(run, "publish", id, await run.waitFor("sign"));
  });
  const run = await rig.started();
  await run.send("sign", "ann");
  await assert.rejects(run.result(), /down/);
  await run.retry({ from: "draft#2.1", force: true });
  await rig.cluster.advance(1_000);
  assert.equal(batch.done.get("publish draft-2")?.value, "ann");
});

test("a plain retry continues a batch at the wait with a key that has failed it", async () => {
  const batch = new Batch();
  await using rig = await Rig.start(async (run) => {
    const errors: unknown[] = [];
    for (const key of KEYS) {
      await run.waitFor(`approve:${key}`, { key, timeoutMs: DAY }).then(
        (answer) => batch.step(run, "pay", key, answer),
        (error) => errors.push(error),
      );
    }
    if (errors.length > 0) throw errors[0];
  });
  const run = await rig.started();
  for (const key of ["ann", "cy", "di"]) await run.send(`approve:${key}`, key);
  await assert.rejects(run.result(), /timed out/);
  await run.retry();
  await run.send("approve:bob", "bob");
  await run.result();
  assert.deepEqual(batch.valuesOf("pay"), KEYS);
});

test("a sleep with a key begins anew if an earlier step of its item has run again", async () => {
  const batch = new Batch();
  const body = batch.body(async (run, key) => {
    await batch.step(run, "ask", key).finally(() => run.sleep("grace", { afterMs: DAY, key }));
    await batch.step(run, "close", key);
  });
  await using rig = await Rig.start(body, { version: 1 });
  const run = await batch.fail(rig);
  await run.retry();
  await rig.cluster.advance(DAY * 0.6);
  await rig.crash();
  await run.result();
  assert.deepEqual(batch.daysBetween("ask", "close"), [1, 1, 1, 1]);
});

test("a summary is kept if the repaired item no longer comes to the wait in its catch", async () => {
  const batch = new Batch();
  batch.down = new Set(["ask di"]);
  const body = batch.body(async (run, key) => {
    await batch.step(run, "ask", key).catch(async (error) => {
      await run.waitFor("seen", { key });
      throw error;
    });
  }, { after: (run) => run.step("summary", () => Date.now()) });
  await using rig = await Rig.start(body, { version: 1 });
  const run = await batch.fail(rig, "seen", ["yes"]);
  await run.retry({ from: "ask#=di", onlyItem: true });
  await run.result();
  assert.ok((await rig.steps()).includes("summary#1 done 1"));
});

test("lanes that come to other items after a forced retry find the waits of those", async () => {
  const batch = new Batch();
  const items = batch.body(async (run, key) => {
    await batch.step(run, "ask", key, await run.waitFor(`approve:${key}`));
    await batch.step(run, "pay", key);
  }, { lanes: 2 });
  await using rig = await Rig.start((run) => run.step("list", () => {}).then(() => items(run)));
  batch.down.clear();
  batch.ms.set("ask ann", 500).set("ask cy", 100);
  const run = await rig.started();
  for (const key of KEYS) await run.send(`approve:${key}`, key);
  await run.result();
  batch.ms.set("ask ann", 0).set("ask bob", 500);
  batch.done.clear();
  await run.retry({ from: "list#1", force: true });
  await run.result();
  assert.deepEqual(batch.valuesOf("ask"), KEYS);
});

test("a retried item does not get a later item's wait that was the only one, beside other work", async () => {
  const batch = new Batch();
  const items = batch.body(async (run, key) => {
    await batch.step(run, "ask", key);
    await batch.step(run, "pay", key, await run.waitFor("approve"));
  });
  await using rig = await Rig.start((run) =>
    Promise.race([run.sleep("limit", { afterMs: DAY }), items(run)])
  );
  batch.down = new Set(["ask ann", "ask bob", "ask cy"]);
  const run = await batch.fail(rig, "approve", ["di"]);
  await run.retry();
  await expectWait(rig, "approve");
  assert.deepEqual(batch.valuesOf("pay"), [undefined, undefined, undefined, "di"]);
});

test("a run stops if a repair would give an item that was repaired before another's step", async () => {
  const batch = new Batch();
  const body = batch.body(async (run, key) => {
    await batch.step(run, "ask", key);
    await run.sleep("grace", { afterMs: DAY });
    await run.step("mail", () => batch.work(`mail ${key}`));
  }, { lanes: 2 });
  await using rig = await Rig.start(body, { version: 1 });
  batch.down.add("ask cy");
  const run = await batch.fail(rig);
  await run.retry({ from });
  await assert.rejects(run.result(), /some items/);
  // The lane that had gone on to Di now stays with Cy, so Bob's mail is asked for before Di's.
  await run.retry({ from: "ask#=cy" });
  await assert.rejects(run.result(), /asks for "mail#2" before "ask#=di"/);
});

test("a step without a key follows the item of its own lane, not the one that has ended last", async () => {
  const batch = new Batch();
  const body = batch.body(async (run, key) => {
    await batch.step(run, "ask", key);
    await run.sleep("grace", { afterMs: 1_000 });
    await run.step("mail", () => batch.work(`mail ${key}`));
  }, { lanes: 2 });
  await using rig = await Rig.start(body, { version: 1 });
  // Other steps end while Cy sleeps, and so before her mail begins.
  batch.ms.set("ask ann", 500);
  batch.down.add("ask ann");
  const run = await batch.fail(rig);
  await run.retry({ from });
  await assert.rejects(run.result(), /some items/);
  await run.retry({ from: "ask#=ann" });
  await assert.rejects(run.result(), /asks for "mail#1" before "ask#=cy"/);
});

test("a run stops if a repair would swap the steps of two other lanes", async () => {
  for (const kind of ["sleep", "step"]) {
    const batch = new Batch();
    const body = batch.body(async (run, key) => {
      await batch.step(run, "ask", key);
      const afterMs = key === "ann" ? 1_000 : 10;
      await (kind === "sleep" ? run.sleep("x", { afterMs }) : run.step("x", () => pause(afterMs)));
      await batch.step(run, "pay", key, await run.step("quote", () => key));
    }, { lanes: 2 });
    await using rig = await Rig.start(body, { version: 1 });
    // Cy overtakes Ann in the lane that Bob has left. In the repair, that lane stays with Bob.
    batch.ms.set("ask bob", 100);
    const run = await batch.fail(rig);
    await run.retry({ from });
    await assert.rejects(run.result(), /asks for "quote#1" before "ask#=cy"/);
  }
});

test("a repaired child does not get the step of a later one that had ended before it", async () => {
  for (const kind of ["step", "child"]) {
    const batch = new Batch();
    const body = batch.body(async (run, key) => {
      await run.child("ask", pul.workflow("w"), { key, args: [`ask ${key}`] });
      if (kind === "step") await run.step("mail", () => batch.work(`mail ${key}`));
      else await run.child("mail", pul.workflow("w"), { args: [`mail ${key}`] });
    });
    await using rig = await Rig.start(body, { version: 1 });
    batch.down.add("ask cy").add("ask di");
    const run = await batch.fail(rig);
    // All three children go on at once, and Bob's is the last to end.
    batch.down.add("ask bob");
    batch.ms.set("ask bob", 500);
    await run.retry();
    await assert.rejects(run.result(), /some items/);
    batch.down.clear();
    await run.retry({ from });
    await assert.rejects(run.result(), /asks for "mail#2" before "ask#=cy"/);
  }
});

test("a loop of waits goes on after a retry, whether an item before it is mended or not", async () => {
  for (const options of [{}, { from: "ask#=bob", force: true }]) {
    const batch = new Batch();
    await using rig = await Rig.start(async (run) => {
      await batch.step(run, "ask", "bob").catch(() => {});
      const messages = [];
      while (messages.length < 2) {
        messages.push(await run.waitFor("message"));
        await run.step("answer", () => batch.work("answer"), ONCE);
      }
      if (!options.force) await batch.step(run, "close", "bob");
      return messages;
    });
    batch.down.add("answer");
    const run = await rig.started();
    await run.send("message", 1);
    await assert.rejects(run.result(), /down/);
    batch.down.clear();
    await run.retry(options);
    await expectWait(rig, "message");
    await run.send("message", 2);
    assert.deepEqual(await run.result(), [1, 2]);
    assert.deepEqual(warningsOf(rig), []);
  }
});

test("a retried item has its own approval in a second loop, after any retry and a crash", async () => {
  for (const options of RETRIES.slice(0, 4)) {
    const batch = new Batch();
    const body = batch.twoLoops(async (run, keys) => {
      for (const key of keys) {
        const [answer] = await Promise.all([
          run.waitFor("approve"),
          run.sleep("pace", { afterMs: 5 }),
        ]);
        await batch.step(run, "pay", key, answer);
      }
    });
    await using rig = await Rig.start(body, { version: 1 });
    const run = await batch.fail(rig, "approve", ["ann", "cy", "di"]);
    await run.retry(options);
    await approve(rig, ["bob", "cy"]);
    await run.result();
    assert.deepEqual(batch.valuesOf("pay"), KEYS);
    assert.deepEqual(warningsOf(rig), [WARNINGS.waitsAnew]);
  }
});

test("an item that a forced retry had left out of a second loop gets no other's approval", async () => {
  const batch = new Batch();
  await using rig = await Rig.start(batch.twoLoops(async (run, keys) => {
    for (const key of keys) await batch.step(run, "pay", key, await run.waitFor("approve"));
  }));
  batch.down = new Set(["ask ann"]);
  const run = await batch.fail(rig, "approve", ["bob", "cy", "di"]);
  batch.down.add("ask bob");
  await run.retry({ from: "ask#=ann", force: true });
  await approve(rig, ["ann", "cy"]);
  await assert.rejects(rig.at().result(), /some items/);
  batch.down.clear();
  await rig.at().retry({ from });
  await approve(rig, ["bob"]);
  await rig.at().result();
  assert.deepEqual(batch.valuesOf("pay"), KEYS);
});

test("no item gets a sleep that was left behind when its run matched again", async () => {
  const batch = new Batch();
  const askedAt = new Map<string, number>();
  await using rig = await Rig.start(batch.twoLoops(async (run, keys) => {
    await run.waitFor("approve");
    for (const key of keys) {
      if (!askedAt.has(key)) askedAt.set(key, Date.now());
      await run.sleep("grace", { afterMs: 5_000 });
      await batch.step(run, "pay", key);
    }
  }));
  batch.down = new Set(["ask ann", "ask cy", "ask di"]);
  const run = await batch.fail(rig, "approve", ["all"]);
  await run.retry();
  await run.send("approve", "all again");
  await run.result();
  const early = KEYS.filter((key) => batch.done.get(`pay ${key}`)!.at - askedAt.get(key)! < 5_000);
  assert.deepEqual(early, []);
});

test("a retried item does not get the wait that ends the item before it in a second loop", async () => {
  const batch = new Batch();
  let answers: unknown[] = [];
  const body = batch.twoLoops(async (run, keys) => {
    answers = [];
    for (const key of keys) {
      await batch.step(run, "mail", key);
      answers.push(await run.waitFor("approve"));
    }
  });
  await using rig = await Rig.start(body, { version: 1 });
  const run = await batch.fail(rig, "approve", ["ann", "cy", "di"]);
  await run.retry();
  await approve(rig, ["ann", "bob"]);
  await run.result();
  assert.deepEqual(answers, KEYS);
});

test("a retried item sleeps its full time in a second loop, or between two loops", async () => {
  const grace = (run: Run) => run.sleep("grace", { afterMs: DAY });
  for (const down of [["ann"], ["bob"], ["di"], ["ann", "cy"], ["ann", "bob", "cy"]]) {
    for (const shape of ["in turn", "at once", "between"]) {
      const batch = new Batch();
      batch.down = new Set(down.map((key) => `ask ${key}`));
      const body = batch.twoLoops(async (run, keys) => {
        const close = async (key: string) => {
          await (shape === "between" ? run.sleep("pace", { afterMs: 5 }) : grace(run));
          await batch.step(run, "close", key);
        };
        if (shape === "between") await grace(run);
        if (shape === "at once") await Promise.all(keys.map(close));
        else for (const key of keys) await close(key);
      });
      await using rig = await Rig.start(body, { version: 1 });
      const run = await batch.fail(rig);
      await run.retry();
      await rig.cluster.advance(1_000);
      await rig.crash();
      await run.result();
      assert.ok(batch.daysBetween("ask", "close").every((days) => days >= 1), `${down} ${shape}`);
      assert.deepEqual(warningsOf(rig), []);
    }
  }
});

test("a sleep between two loops begins anew although the second has made progress", async () => {
  const batch = new Batch();
  const body = batch.twoLoops(async (run, keys) => {
    await run.sleep("grace", { afterMs: DAY });
    for (const key of keys) await batch.step(run, "close", key).catch(() => {});
  });
  await using rig = await Rig.start(body, { version: 1 });
  batch.down.add("close ann");
  const run = await batch.fail(rig);
  await run.retry();
  await rig.cluster.advance(1_000);
  const { state, paused } = await run.status();
  assert.deepEqual([state, paused, batch.done.has("close ann")], ["waiting", undefined, true]);
  await run.result();
  assert.equal(batch.daysBetween("ask", "close")[1], 1);
  assert.deepEqual(warningsOf(rig), []);
});

test("a wait between two loops keeps its event if the same item follows it, or it has a key", async () => {
  for (const [down, options] of [["bob", {}], ["ann", { key: "all" }]] as const) {
    const batch = new Batch();
    batch.down = new Set([`ask ${down}`]);
    const body = batch.twoLoops(async (run, keys) => {
      const answer = await run.waitFor("go", options);
      for (const key of keys) await batch.step(run, "close", key, answer);
    });
    await using rig = await Rig.start(body, { version: 1 });
    const run = await batch.fail(rig, "go", ["yes"]);
    await run.retry();
    await run.result();
    assert.deepEqual([batch.valuesOf("close"), warningsOf(rig)], [KEYS.map(() => "yes"), []]);
  }
});

test("a run stops if a retried item joins a loop that only collects approvals", async () => {
  const batch = new Batch();
  let nameForBob = "approve";
  const body = batch.twoLoops(async (run, keys) => {
    const answers = [];
    for (const key of keys) answers.push(await run.waitFor(key === "bob" ? nameForBob : "approve"));
    for (const key of keys) await batch.step(run, "pay", key, answers.shift());
  });
  await using rig = await Rig.start(body, { version: 1 });
  const run = await batch.fail(rig, "approve", ["ann", "cy", "di"]);
  for (const options of [{}, { force: true }]) {
    await run.retry(options);
    await assert.rejects(run.result(), /"approve#4" after "approve#1".*another name/);
  }
  nameForBob = "late";
  await run.retry();
  await run.send("late", "bob");
  await run.result();
  assert.deepEqual(batch.valuesOf("pay"), KEYS);
});

test("a run warns if it waits anew since its list of items has changed", async () => {
  for (const changed of [["ann"], ["ann", "bob", "cy"]]) {
    let keys = ["ann", "bob"];
    await using rig = await Rig.start(async (run) => {
      for (const key of await run.step("list", () => keys)) await run.step("do", () => {}, { key });
      await run.waitFor("publish");
    });
    const run = await rig.started();
    await run.send("publish", "yes");
    await run.result();
    keys = changed;
    await run.retry({ from: "list#1", force: true });
    await expectWait(rig, "publish");
    assert.deepEqual(warningsOf(rig), [WARNINGS.waitsAnew]);
  }
});

test("an item that had failed before its first key does not take the next event", async () => {
  const batch = new Batch();
  const body = batch.body(async (run, key) => {
    await run.step("ask", () => batch.work(`ask ${key}`), ONCE);
    await batch.step(run, "pay", key, await run.waitFor("approve"));
  });
  await using rig = await Rig.start(body);
  const run = await batch.fail(rig, "approve", ["ann", "cy", "di"]);
  await run.retry({ from: "ask#2", force: true });
  await approve(rig, ["bob", "cy"]);
  await run.result();
  assert.deepEqual(batch.valuesOf("pay"), KEYS);
});

test("a retry of a batch replays the timeout that has followed a model's step", async () => {
  const batch = new Batch();
  const items = batch.body(async (run, key) => {
    await batch.step(run, "ask", key);
    await run.sleep("pace", { afterMs: 1 });
  });
  await using rig = await Rig.start(async (run) => {
    await run.step("model", () => {});
    const timeout = (run as Run & { [CONTROL]: RunControl })[CONTROL].timeoutAfterResult();
    if (batch.down.size > 0) timeout.record(new Error("too slow"));
    await timeout.recorded?.fired.catch(() => {});
    await items(run);
    return `${timeout.recorded?.reason}`;
  });
  const run = await batch.fail(rig);
  await run.retry();
  assert.match(`${await run.result()}`, /too slow/);
});

test("a retry from one of several concurrent sleeps repeats it for its own item", async () => {
  const batch = new Batch();
  batch.down.clear();
  const body = batch.body(async (run, key) => {
    await batch.step(run, "ask", key);
    await run.sleep("grace", { afterMs: 60_000 });
    await batch.step(run, "close", key);
    await run.sleep("pace", { afterMs: 1 });
  }, { lanes: 4 });
  await using rig = await Rig.start(body);
  const run = await rig.started();
  await run.result();
  batch.done.clear();
  await run.retry({ from: "grace#1", force: true });
  await rig.cluster.advance(1_000);
  assert.deepEqual([...batch.done.keys()], ["close bob", "close cy", "close di"]);
});

test("waits with keys stay with their items in a second loop, and cause no warning", async () => {
  const batch = new Batch();
  await using rig = await Rig.start(batch.twoLoops(async (run, keys) => {
    for (const key of keys) await batch.step(run, "pay", key, await run.waitFor("go", { key }));
  }));
  const run = await batch.fail(rig, "go", ["ann", "cy", "di"]);
  await run.retry();
  await run.send("go", "bob");
  await run.result();
  assert.deepEqual([batch.valuesOf("pay"), warningsOf(rig)], [KEYS, []]);
});
