/** A text that was cut inside an emoji, in the history of an agent. */

import assert from "node:assert/strict";
import * as ai from "ai";
import { z } from "zod";
import { durable } from "../../lib/ai/mod.ts";
import { test } from "../harness.ts";
import { Rig } from "../workflow/rig.ts";
import { scripted } from "./script.ts";

test("a tool's result keeps half of a surrogate pair, and the model gets U+FFFD", async () => {
  const cut = "Hi 😀".slice(0, -1);
  const { model, requests } = scripted((turn) => turn === 0 ? [["look"]] : ["Done"]);
  const tools = { look: ai.tool({ inputSchema: z.object({}), execute: () => ({ [cut]: [cut] }) }) };
  await using rig = await Rig.start(async (run) => {
    const settings = { ...durable(run, { model, tools }), stopWhen: () => false };
    const { steps } = await ai.generateText({ ...settings, prompt: "Hi" });
    return steps[0]?.toolResults[0]?.output;
  });
  assert.deepEqual(await (await rig.started()).result(), { [cut]: [cut] });
  assert.ok(JSON.stringify(requests[1]?.prompt).includes('{"Hi \ufffd":["Hi \ufffd"]}'));
});
