/** What the types of pools promise, held at compile time. */

import assert from "node:assert/strict";
import * as pul from "../../../mod.ts";
import { test } from "../../harness.ts";

const Scorer = pul.remote(
  class Scorer {
    constructor(_model: string, _device?: number) {}
    score(text: string): number {
      return text.length;
    }
    *tokens(text: string): Generator<string> {
      yield text;
    }
  },
);

async function _typesOfPools(): Promise<void> {
  await using pool = await Scorer.pool({ args: (index) => ["small", index] });
  const _score: number = await pool.$with({ timeoutMs: 1 }).score("a");
  for await (const token of pool.tokens("a")) token satisfies string;
  for await (const score of pool.$map(["a"], (one, text) => one.score(text))) {
    score satisfies number;
  }
  // @ts-expect-error -- the constructor needs an argument
  await Scorer.pool({ size: 2 });
  // @ts-expect-error -- the argument is a text
  await Scorer.pool({ args: () => [1] });
  // @ts-expect-error -- members have no names
  await Scorer.pool({ args: ["small"], name: "scorer" });
  // @ts-expect-error -- a pool is no actor
  pool.$ref;
  const Embedder = pul.python<{ embed(text: string): number[] }, [string]>("a.py", "Embedder");
  const _vector: number[] = await (await Embedder.pool({ args: ["small"], env: {} })).embed("a");
}

async function _typesOfArgs(options: pul.PoolOptions<[string, number]>): Promise<void> {
  await Scorer.pool({ args: (_index, { indexOnNode }) => ["small", indexOnNode], stuckMs: 1 });
  // @ts-expect-error -- the number is no text
  await Scorer.pool({ args: (_index, { indexOnNode }) => [indexOnNode] });
  // Programs that know only the index pass on and call such a function.
  if (typeof options.args !== "function") return;
  const args: (index: number) => readonly [string, number] = options.args;
  options.args(0);
  await Scorer.pool({ args });
}

test("a class with a static pool keeps its type", () => {
  const Open = pul.remote(
    class Open {
      static pool: string[] = [];
    },
  );
  Open.pool = ["database"];
  assert.deepEqual(Open.pool, ["database"]);
});
