/** Runs and steps that wait by priority and tenant, and runs that later ones have replaced. */

import assert from "node:assert/strict";
import type { WorkflowContext } from "../../../../mod.ts";
import { pul } from "../../released/package.ts";
import type { Scene, Stage } from "../scene.ts";
import { byName, hang, reach, statusOf, until } from "../scene.ts";
import { MONTH_MS } from "../times.ts";

/** The runs in the order of their starts, and in that of their turns. */
const ARRIVALS = ["acme,1", "acme,2", "beta,1", "beta,urgent"];
const TURNS = ["beta,urgent", "acme,1", "beta,1", "acme,2"];

export function declare(stage: Stage): Scene {
  const { place, calls } = stage;
  const isToday = stage.node === "today";
  const finishing = Promise.withResolvers<void>();
  const priority = (id: string | readonly string[]) => id[1] === "urgent" ? 7 : 0;
  const callsOf = (name: string) =>
    calls.filter((call) => call.startsWith(name)).map((call) => call.split(" ")[1]);

  // The run "first" has the only slot until the scene finishes.
  const prints = pul.workflow("print", async (run) => {
    await run.step("print", async () => {
      calls.push(`print ${run.id}`);
      await (isToday ? finishing.promise : hang());
    });
  }, {
    ...place,
    priority,
    concurrency: { total: 1, key: (id) => `${id}`, perKey: 1, overlap: "wait" },
  });

  // Today there are tokens for all steps but one.
  const tokens = isToday ? 400 : 100;
  const rateLimit = pul.rateLimit("model", { ...place, count: 9, tokens, perMs: MONTH_MS });
  const prompts = pul.workflow("prompt", async (run) => {
    await run.step("prompt", () => calls.push(`prompt ${run.id}`), { rateLimit, tokens: 100 });
  }, { ...place, priority });

  // The first part of an id is the key.
  const builds = pul.workflow("build", async (run) => {
    await run.step("build", () => assert.ok(isToday || run.id[1] !== "failed"), { attempts: 1 });
    if (run.id[1] === "old") await run.waitFor("never").finally(() => run.waitFor("clean"));
  }, { ...place, concurrency: { key: (id) => id[0]!, perKey: 1, overlap: "replace" } });
  const buildIds = ["a,old", "a,new", "b,failed", "c,failed", "c,new"];
  const build = (id: string) => builds.at(id.split(","));

  // Its retry starts a deleted child anew, which then is no later run of its key.
  let isDown = !isToday;
  const uploads = pul.workflow("upload", async (run: WorkflowContext) => {
    await run.step("connect", () => assert.ok(!isDown), { attempts: 1 });
    return await run.waitFor("go");
  }, { ...place, concurrency: { perKey: 1, key: () => "site", overlap: "latest" } });
  const site = pul.workflow("site", (run) => run.child("upload", uploads), place).at("1");
  const upload = uploads.at(["1", "upload#1"]);

  return {
    async write() {
      await prints.at("first").start();
      await until(() => calls.includes("print first"));
      await prompts.at("first").start();
      await prompts.at("first").result();
      for (const id of ARRIVALS.map((one) => one.split(","))) {
        await prints.at(id).start();
        await reach(prints.at(id), "queued");
        await prompts.at(id).start();
        await reach(prompts.at(id), ({ steps }) => steps[0]?.rateLimit !== undefined);
      }

      await build("a,old").start();
      await reach(build("a,old"), "waiting");
      await build("a,new").start();
      await reach(build("a,old"), ({ waitingFor }) => waitingFor[0] === "clean");
      for (const id of buildIds.slice(2)) {
        await build(id).start();
        await reach(build(id), id.endsWith("new") ? "done" : "failed");
      }

      await site.start();
      await reach(site, "failed");
      await upload.$delete();
      isDown = false;
      await site.retry({ force: true });
      await reach(upload, "waiting");
    },

    read: async () => ({
      prints: await byName(ARRIVALS, (id) => statusOf(prints.at(id.split(",")))),
      builds: await byName(buildIds, (id) => statusOf(build(id))),
      upload: await statusOf(upload),
    }),

    async finish() {
      finishing.resolve();
      for (const id of TURNS) await prints.at(id.split(",")).result();
      assert.deepEqual(callsOf("print"), ["first", ...TURNS]);

      for (const id of TURNS.slice(0, 3)) await prompts.at(id.split(",")).result();
      assert.deepEqual(callsOf("prompt").sort(), TURNS.slice(0, 3).sort());

      await build("a,old").send("clean");
      await assert.rejects(build("a,old").result(), /replaced by the later run \["a","new"\]/);
      await build("a,new").result();
      await build("b,failed").retry();
      await build("b,failed").result();
      await assert.rejects(build("c,failed").retry({ force: true }), { kind: "wrong-state" });

      await upload.send("go", "live");
      assert.equal(await site.result(), "live");
    },
  };
}
