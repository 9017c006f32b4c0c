/** The modes of the real torch, in generators that take turns. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { pythonTest } from "../bootstrap/python.ts";

/** Whether a product has gradients, whether it is an inference tensor, and its dtype. */
const USUAL = [true, false, "torch.float32"];
const NO_GRAD = [false, false, "torch.float32"];
const CASES = [
  [["no_grad"], NO_GRAD],
  [["inference_mode"], [false, true, "torch.float32"]],
  [["autocast"], [true, false, "torch.bfloat16"]],
  [["autocast", "inference_mode"], [false, true, "torch.bfloat16"]],
  [[], USUAL],
] as const;

// Promise in python.md: Streams of one model
pythonTest("torch", "a plain generator keeps its modes of torch to itself", async (python) => {
  const limits = { streamWindowItems: 2 };
  await using system = await pul.actorSystem({ logger: pul.silentLogger, limits });
  const file = new URL("modes.py", import.meta.url);
  const Modes = pul.python<Record<string, pul.AnyProxy[string]>>(file, "Modes", { python });
  const model = await Modes.spawn({ system });
  const open = (names: readonly string[]) => model.inside(...names)[Symbol.asyncIterator]();
  const streams = CASES.map(([names, seen]) => ({ names, seen, items: open(names) }));
  while (streams.length > 0) {
    for (let round = 0; round < 2 * limits.streamWindowItems; round++) {
      for (const { names, seen, items } of streams) {
        assert.deepEqual((await items.next()).value, seen, `${names}`);
        assert.deepEqual(await model.seen(), USUAL, `beside ${names}`);
        assert.deepEqual(await model.predictions(), [1, 2], `beside ${names}`);
      }
    }
    await streams.shift()!.items.return!(); // the oldest first, unlike nested blocks
  }
  assert.deepEqual(await model.seen(), USUAL);

  // A mode that a method sets for good holds in later pauses too.
  const items = open(["autocast"]);
  await items.next();
  await model.set_gradients(false);
  for (let round = 0; round < 2 * limits.streamWindowItems; round++) await items.next();
  assert.deepEqual(await model.seen(), NO_GRAD);
  await items.return!();
}, { tier: "slow" });
