/** A text that was cut inside an emoji is stored whole. */

import assert from "node:assert/strict";
import * as pul from "../../../mod.ts";
import { test } from "../../harness.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";

const CUT = "Hi 😀".slice(0, -1);
const VALUE = { [CUT]: ["😀".slice(1), CUT.repeat(100)] };

class Notes {
  state: { last?: unknown } = {};
  notes = pul.storedList<unknown>();
  add(note: unknown): void {
    this.state.last = note;
    this.notes.push(note);
  }
  async read(): Promise<unknown[]> {
    return [this.state.last, ...await this.notes.slice()];
  }
}

async function start(folder: string) {
  const system = await pul.actorSystem({ storage: `sqlite:${folder}`, logger: pul.silentLogger });
  const flow = pul.workflow("cut", async (run, given: unknown) => {
    const made = await run.step(CUT, () => [VALUE, Math.random()]);
    const fail = () => Promise.reject(new Error(CUT));
    const failed = await run.step("fail", fail, { attempts: 1 }).catch((error) => error.message);
    return [given, made[0], failed.endsWith(CUT), await run.waitFor("go")];
  }, { system });
  const notes = pul.entity(Notes, { name: "Notes", system });
  return { system, flow, notes, [Symbol.asyncDispose]: () => system.shutdown() };
}

test("entities, queues and journals keep half of a surrogate pair over a restart", async () => {
  await using folder = await temporaryFolder();
  {
    await using app = await start(folder.path);
    await app.notes.at(CUT).add(VALUE);
    await app.flow.at("r").start(VALUE);
    await using writer = await app.system.queue.write("q", { numBuckets: 1 });
    for (const record of [VALUE, { byte: 0xc1 }, VALUE]) await writer.put(record);
  }
  await using app = await start(folder.path);
  assert.deepEqual(await app.notes.at(CUT).read(), [VALUE, VALUE]);
  await app.flow.at("r").send("go", VALUE);
  assert.deepEqual(await app.flow.at("r").result(), [VALUE, VALUE, true, VALUE]);
  await using reader = await app.system.queue.read("q");
  assert.deepEqual(await reader.get(), [VALUE, { byte: 0xc1 }, VALUE]);
});

test("the name of an event is refused if it has half of a surrogate pair", async () => {
  await using system = await pul.actorSystem({ storage: "memory", logger: pul.silentLogger });
  const flow = pul.workflow("names", async (run) => {
    const waits = [run.waitFor(CUT), run.waitFor(["go", CUT])];
    return await Promise.all(waits.map((wait) => wait.catch((error) => error.name)));
  }, { system });
  await flow.at("r").start();
  await assert.rejects(flow.at("r").send(CUT), TypeError);
  assert.deepEqual(await flow.at("r").result(), ["TypeError", "TypeError"]);
});
