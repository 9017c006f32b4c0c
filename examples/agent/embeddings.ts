/** Turns texts into vectors: with a model in Python, or with the embedding model of the settings. */

import * as pul from "@pulsing/core";
import { embed } from "ai";
import { embeddingModel, flags } from "./settings.ts";

const PYTHON_MODEL = "sentence-transformers/all-MiniLM-L6-v2";

interface Api {
  embed(texts: string[]): Float32Array[];
}

const file = new URL("embedder.py", import.meta.url);
const Embedder = pul.python<Api, [model: string]>(file, "Embedder", {
  batch: { embed: { maxItems: 32 } },
  restartPolicy: "on-failure",
});
let embedder: pul.ActorProxy<Api> | undefined;

export const modelId = flags["python-embeddings"] ? PYTHON_MODEL : embeddingModel.modelId;

/** Loads the model in Python, if the flag asks for it. */
export async function startEmbedder() {
  if (!flags["python-embeddings"]) return;
  embedder = await Embedder.spawn({ name: "embedder", args: [PYTHON_MODEL] });
}

export async function vectorOf(value: string): Promise<number[]> {
  if (!flags["python-embeddings"]) return (await embed({ model: embeddingModel, value })).embedding;
  // A run that is continued after a crash can get here while the model still loads.
  const actor = embedder ?? await Embedder.resolve("embedder", { timeoutMs: 120_000 });
  const [vector] = await actor.embed([value]);
  return Array.from(vector!);
}
