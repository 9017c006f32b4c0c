/** The matrices of the real numpy and torch, behind the model router. */

import assert from "node:assert/strict";
import { openai } from "../../lib/openai/mod.ts";
import * as pul from "../../mod.ts";
import { pythonTest } from "../bootstrap/python.ts";

const FILE = new URL("embedder.py", import.meta.url);
const DTYPES = {
  numpy: ["float16", "float64", "int8", "uint8", "int32", "int64"],
  torch: ["float16", "bfloat16", "float8_e4m3fn", "float8_e5m2", "int8"],
};

for (const library of ["numpy", "torch"] as const) {
  pythonTest(
    library,
    `the router serves embeddings in every dtype of ${library}`,
    async (python) => {
      await using system = await pul.actorSystem({ logger: pul.silentLogger });
      const app = openai({ system, models: { m: "embedder" } });
      // A batch splits the matrix into rows before the router gets it.
      for (const options of [{}, { batch: { embed: { maxItems: 2 } } }]) {
        const Embedder = pul.python(FILE, "Embedder", { python, ...options });
        await using _embedder = await Embedder.spawn({ system, name: "embedder", args: [library] });
        for (const dtype of DTYPES[library]) {
          const body = JSON.stringify({ model: "m", input: [dtype, dtype] });
          const { data } = await (await app.request("/v1/embeddings", { method: "POST", body }))
            .json();
          assert.deepEqual([data?.[0].embedding, data?.[1].embedding], [[1, 0], [2, 96]], dtype);
        }
      }
    },
    { tier: "slow" },
  );
}
