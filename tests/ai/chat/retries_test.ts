/** Retries of a chat's failed answer. None of them needs `keep` or `repeat`. */

import assert from "node:assert/strict";
import * as ai from "ai";
import { z } from "zod";
import { durable } from "../../../lib/ai/mod.ts";
import type * as pul from "../../../mod.ts";
import { test } from "../../harness.ts";
import { never, pause } from "../../workflow/rig.ts";
import { type Line, scripted } from "../script.ts";
import { failing, inputSchema, Site } from "./site.ts";

const stopWhen = ai.isStepCount(5);

/** An agent that looks something up, calls the given tools at once, and ends with a text. */
class Desk {
  /** The tools that have finished on the server, and those that a page has run. */
  readonly done: string[] = [];
  isBroken = true;
  /** What the model says in place of its last text while the desk is broken. */
  fault: Line[] = ["Half ", failing(400)];
  sdk: object = {};
  key: string | undefined = undefined;
  isStreamed = true;
  readonly #names: readonly string[];

  constructor(names: readonly string[]) {
    this.#names = names;
  }

  #tools(run: pul.WorkflowContext): ai.ToolSet {
    const note = (name: string) => () => void this.done.push(name);
    const late = (ms: number) => pause(this.isBroken ? ms : 0);
    const { model } = scripted((turn) => turn === 0 ? [["hang"]] : ["Found"]);
    const hang = { inputSchema, execute: () => this.isBroken ? never() : "quick" };
    const ask: ai.Tool["execute"] = async (_input, { abortSignal }) => {
      const settings = durable(run, { model, name: "inner", tools: { hang } });
      return (await ai.generateText({ ...settings, prompt: "Find", abortSignal, stopWhen })).text;
    };
    return {
      ask: { inputSchema, execute: ask },
      hang,
      look: { inputSchema, execute: note("look") },
      add: { inputSchema, execute: note("add") },
      mail: { inputSchema, needsApproval: true, execute: note("mail") },
      broken: { inputSchema, execute: () => assert.fail("no") },
      slowRule: {
        inputSchema,
        needsApproval: () => late(9_000).then(() => true),
        execute: () => 1,
      },
      outlast: { inputSchema, execute: () => run.step("work", () => late(9_000)) },
      failLate: {
        inputSchema,
        execute: () =>
          run.step("try", () => late(9_000).then(() => assert.fail()), { attempts: 1 }),
      },
      zone: { inputSchema, outputSchema: z.string() },
    };
  }

  start(): Promise<Site> {
    const calls = this.#names.map((name): Line => [name]);
    const { model } = scripted((turn) =>
      [[["look"] as Line], calls][turn] ?? (this.isBroken ? this.fault : ['"Done"'])
    );
    return Site.start(async (whole, { messages }) => {
      const run = this.key === undefined ? whole : whole.item(this.key);
      const inWorkflow = ["ask", "outlast", "failLate"];
      const settings = durable(run, { model, tools: this.#tools(run), inWorkflow });
      const call = { ...settings, messages, stopWhen, ...this.sdk };
      return this.isStreamed ? ai.streamText(call) : (await ai.generateText(call)).text;
    });
  }

  /** Loads a page that approves and runs all that it is asked to, until the answer has ended. */
  async attend(site: Site, text?: string): Promise<pul.WorkflowRun> {
    const page = await site.open({ zone: "Oslo" });
    await site.cluster.run(text ? page.sendMessage({ text }) : page.resumeStream());
    const run = site.chat.workflow.at(["ann", "1", page.lastMessage!.id]);
    await site.cluster.until(async () => {
      const isAsked = page.status === "ready" && page.lines.at(-1)!.includes("approval-requested");
      if (isAsked) await page.decide(true);
      return (await run.status()).endedAt !== undefined;
    }, { stepMs: 200 });
    this.done.push(...page.called.filter((name) => name === "zone"));
    return run;
  }

  /** Lets the answer fail, retries it, and returns the tools that have run since. */
  async retry(options?: pul.RetryOptions): Promise<string[]> {
    await using site = await this.start();
    const run = await this.attend(site, "go");
    assert.equal((await run.status()).state, "failed");
    this.isBroken = false;
    this.done.length = 0;
    await run.retry(options);
    await this.attend(site);
    await run.result();
    const parts = (await site.lines()).at(-1)!.split("|").map((part) => part.split(" ")[0]);
    assert.deepEqual(parts, ["look", ...this.#names, '"Done"']);
    assert.deepEqual(site.warnings.filter((text) => /event/.test(text)), []);
    return this.done.toSorted();
  }
}

const TIMEOUT = { sdk: { timeout: { stepMs: 5_000 } } };
const ALL = ["add", "broken", "mail", "zone"];

const FAILURES: Record<string, [tools: string[], settings?: Partial<Desk>]> = {
  "a refused request": [ALL, { fault: [failing(400)] }],
  "an error within a stream": [ALL],
  "an outage": [ALL, { fault: ["Half ", failing(500)] }],
  "a timeout of the model": [ALL, { fault: ["Half ", never], ...TIMEOUT }],
  "a timeout of one of several tools": [["add", "broken", "hang"], TIMEOUT],
  "a timeout that a tool in inWorkflow outlasts": [["add", "outlast"], TIMEOUT],
  "a timeout after which a tool in inWorkflow fails": [["hang", "failLate"], TIMEOUT],
  "a timeout in a sub-agent": [["add", "ask"], TIMEOUT],
  "a timeout during the rule of an approval": [["add", "slowRule"], TIMEOUT],
  "a timeout with calls in the queue": [
    ["hang", "broken", "slowRule"],
    { sdk: { ...TIMEOUT.sdk, toolCallConcurrency: 1 } },
  ],
  "a timeout of a tool, and then an error": [["hang"], { sdk: { timeout: { toolMs: 500 } } }],
};

const FORMS: Record<string, Partial<Desk>> = {
  "streamText": {},
  "generateText": { isStreamed: false },
  "streamText in an item": { key: "ü#1" },
  "generateText in an item": { key: "ü#1", isStreamed: false },
};

for (const [form, settings] of Object.entries(FORMS)) {
  for (const [failure, [tools, more]] of Object.entries(FAILURES)) {
    test(`${form}: a plain retry repeats no finished tool after ${failure}`, async () => {
      assert.deepEqual(await Object.assign(new Desk(tools), settings, more).retry(), []);
    });
  }

  test(`${form}: a forced retry from a model's call asks the page again for all that follows`, async () => {
    const desk = Object.assign(new Desk(ALL), settings);
    const from = desk.key ? "model#2=ü%231" : "model#2";
    assert.deepEqual(await desk.retry({ from, force: true }), ["add", "mail", "zone"]);
  });
}

test("a plain retry repeats no finished tool after an answer against its schema", async () => {
  const sdk = { output: ai.Output.object({ schema: z.string() }) };
  const desk = Object.assign(new Desk(ALL), { isStreamed: false, fault: ["no JSON"], sdk });
  assert.deepEqual(await desk.retry(), []);
});

test("a repair of an item asks the page again for the result of its tool", async () => {
  const desk = Object.assign(new Desk(["zone"]), { key: "a" });
  assert.deepEqual(await desk.retry({ from: "model#2=a", onlyItem: true }), ["zone"]);
});

for (const tool of ["mail", "zone"]) {
  test(`a plain retry goes on waiting for the page after a timeout (${tool})`, async () => {
    const desk = Object.assign(new Desk([tool, "hang"]), TIMEOUT);
    await using site = await desk.start();
    const page = await site.open();
    await site.cluster.run(page.sendMessage({ text: "go" }));
    const run = site.chat.workflow.at(["ann", "1", page.lastMessage!.id]);
    await assert.rejects(run.result(), /timeout/);
    desk.isBroken = false;
    await run.retry();
    await desk.attend(site);
    await run.result();
    assert.deepEqual(desk.done, ["look", tool]);
  });
}
