/** The SDK's `timeout` in a run. */

import assert from "node:assert/strict";
import * as ai from "ai";
import { z } from "zod";
import type * as pul from "../../mod.ts";
import { durable, type DurableOptions, readAnswer } from "../../lib/ai/mod.ts";
import { test } from "../harness.ts";
import { fail, never, pause, Rig } from "../workflow/rig.ts";
import { type Line, pageOf, scripted } from "./script.ts";

const inputSchema = z.object({});
const wait = (ms: number) => () => pause(ms);
const PING = { type: "ping" } as const;

type Model = DurableOptions<ai.ToolSet>["model"];

const TELEMETRY = {
  "off": (run: pul.WorkflowContext, model: Model) =>
    durable(run, { model, telemetry: { isEnabled: false } }),
  "given to the SDK": (run: pul.WorkflowContext, model: Model) => ({
    ...durable(run, { model }),
    telemetry: { functionId: "f" },
  }),
};

for (const [how, settingsOf] of Object.entries(TELEMETRY)) {
  test(`timeout: firstChunkMs and chunkMs fail a silent attempt despite pings, with telemetry ${how}`, async () => {
    const attempts: Line[][] = [
      [wait(600), PING, wait(600), "Late."],
      ["Half.", wait(60), PING, wait(60), "Late."],
      [wait(900), "One.", wait(90), "Two.", wait(90), "Three."],
    ];
    const { model, requests } = scripted(() => attempts.shift()!);
    await using rig = await Rig.start(async (run) => {
      const agent = new ai.ToolLoopAgent(settingsOf(run, model));
      const timeout = { firstChunkMs: 1_000, chunkMs: 100 };
      await readAnswer(run, await agent.stream({ prompt: "Hi", timeout }));
    });
    assert.deepEqual(await pageOf(await rig.started()), ["One.", "Two.", "Three."]);
    const reasons = requests.slice(0, 2).map(({ abortSignal }) => abortSignal?.reason.name);
    assert.deepEqual(reasons, ["TimeoutError", "TimeoutError"]);
  });
}

interface Place {
  readonly tool?: object;
  readonly inWorkflow?: string[];
  readonly sdk?: object;
}

const PLACES: Record<string, (run: pul.WorkflowContext) => Place> = {
  "the last round": () => ({ sdk: { stopWhen: ai.isStepCount(1) } }),
  "a tool with another behind it": () => ({ sdk: { toolCallConcurrency: 1 } }),
  "a call with the SDK's telemetry option": () => ({ sdk: { telemetry: { functionId: "f" } } }),
  ...Object.fromEntries(
    ["onStepEnd", "onEnd"].map((callback) => [
      `a step in ${callback}`,
      (run: pul.WorkflowContext) => ({
        tool: { execute: () => "quick" },
        sdk: {
          [callback]: () => run.step("work", wait(2_000)),
          timeout: { totalMs: 500 },
          stopWhen: ai.isStepCount(1),
        },
      }),
    ]),
  ),
  "an approval": () => ({ tool: { needsApproval: true } }),
  "a tool in inWorkflow": (run) => ({
    tool: { execute: () => run.step("work", wait(2_000)) },
    inWorkflow: ["slow"],
  }),
};

const LOOPS = {
  generateText: (_run: pul.WorkflowContext, options: Parameters<typeof ai.generateText>[0]) =>
    ai.generateText(options),
  streamText: (run: pul.WorkflowContext, options: Parameters<typeof ai.streamText>[0]) =>
    readAnswer(run, ai.streamText(options)),
  "streamText with save": (
    run: pul.WorkflowContext,
    options: Parameters<typeof ai.streamText>[0],
  ) => readAnswer(run, ai.streamText(options), { save: () => {} }),
};

const THROWN = { "the error": undefined, "its own error": fail("late") };

for (const [name, loop] of Object.entries(LOOPS)) {
  for (const [place, placeIn] of Object.entries(PLACES)) {
    test(`${name}: a replay repeats a timeout during ${place}`, async () => {
      const { model, requests } = scripted(() => [["slow"], ["slow"]]);
      const outcomes: string[] = [];
      await using rig = await Rig.start(async (run) => {
        const { tool, inWorkflow, sdk } = placeIn(run);
        const tools = { slow: { inputSchema, execute: never, ...tool } };
        const settings = durable<ai.ToolSet>(run, { model, tools, inWorkflow });
        const call = {
          prompt: "Hi",
          timeout: { stepMs: 500 },
          stopWhen: ai.isStepCount(3),
          ...sdk,
        };
        outcomes.push(await loop(run, { ...settings, ...call }).then(() => "done", () => "late"));
        await run.step("after", () => {});
        await run.waitFor("end");
      }, { version: 1 });
      const run = await rig.started();
      await rig.cluster.advance(3_000);
      const { length } = await rig.steps();
      await rig.deploy(rig.body);
      await run.send("end");
      await rig.until("done");
      assert.deepEqual(outcomes, [outcomes[0], outcomes[0]]);
      assert.deepEqual([requests.length, (await rig.steps()).length, rig.warnings], [
        1,
        length,
        [],
      ]);
    });
  }

  for (const [thrown, onTimeout] of Object.entries(THROWN)) {
    test(`${name}: a retry continues a run that has thrown ${thrown} at a timeout during a tool`, async () => {
      const { model } = scripted((turn) => turn === 0 ? [["slow"]] : ["Done."]);
      let execute: () => unknown = never;
      await using rig = await Rig.start(async (run) => {
        const settings = durable<ai.ToolSet>(run, {
          model,
          tools: { slow: { inputSchema, execute } },
        });
        await loop(run, {
          ...settings,
          prompt: "Hi",
          timeout: { stepMs: 500 },
          stopWhen: ai.isStepCount(3),
        }).catch(onTimeout);
      }, { version: 1 });
      const run = await rig.started();
      await rig.until("failed");
      execute = () => "quick";
      await run.retry();
      await run.result();
      assert.equal((await pageOf(run)).at(-1), "Done.");
    });
  }

  test(`${name}: a retry continues a loop whose tool in inWorkflow has outlasted a timeout`, async () => {
    const { model } = scripted((turn) => turn === 0 ? [["slow"]] : ["Done."]);
    let work = wait(2_000);
    await using rig = await Rig.start(async (run) => {
      const tools = { slow: { inputSchema, execute: () => run.step("work", work) } };
      const settings = durable<ai.ToolSet>(run, { model, tools, inWorkflow: ["slow"] });
      const call = { prompt: "Hi", timeout: { stepMs: 500 }, stopWhen: ai.isStepCount(3) };
      await loop(run, { ...settings, ...call }).catch(fail("late"));
    }, { version: 1 });
    const run = await rig.started();
    await rig.until("failed");
    await rig.cluster.advance(3_000);
    work = wait(0);
    await run.retry();
    await run.result();
  });

  /** An agent whose tool is too slow in each round. */
  const slowAgent = () => {
    const { model, requests } = scripted(() => [["slow"]]);
    const tools = { slow: { inputSchema, execute: never } };
    const call = { prompt: "Hi", timeout: { stepMs: 500 }, stopWhen: ai.isStepCount(9) };
    const ask = (run: pul.WorkflowContext) =>
      loop(run, { ...durable<ai.ToolSet>(run, { model, tools }), ...call });
    return { ask, requests };
  };

  test(`${name}: a retry of a later step keeps a timeout that the workflow has caught`, async () => {
    const { ask, requests } = slowAgent();
    let notify: () => unknown = fail("down");
    await using rig = await Rig.start(async (run) => {
      await ask(run).catch(() => run.step("fallback", () => {}));
      await run.step("notify", notify, { attempts: 1 });
    }, { version: 1 });
    const run = await rig.started();
    await rig.until("failed");
    notify = () => {};
    await run.retry();
    await run.result();
    assert.equal(requests.length, 1);
  });

  test(`${name}: a replay repeats a timeout that has fired again after a retry`, async () => {
    const { ask, requests } = slowAgent();
    let isCaught = false;
    await using rig = await Rig.start(async (run) => {
      await ask(run).catch((error) => isCaught || Promise.reject(error));
      await run.waitFor("end");
    }, { version: 1 });
    const run = await rig.started();
    await rig.until("failed");
    isCaught = true;
    await run.retry();
    await rig.cluster.advance(3_000);
    const { length } = requests;
    await rig.deploy(rig.body);
    await run.send("end");
    await rig.until("done");
    assert.equal(requests.length, length);
  });
}
