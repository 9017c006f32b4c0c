import assert from "node:assert/strict";
import { embeddingList } from "../../../lib/openai/embedding_list.ts";
import { embeddingRequestOf } from "../../../lib/openai/requests.ts";
import { test } from "../../harness.ts";

const request = (fields = {}) => embeddingRequestOf({ model: "m", input: ["a", "b"], ...fields });

test("embeddingList encodes the rows of one tensor as little-endian floats", () => {
  const tensor = Float32Array.of(1, -2);
  const answer = {
    vectors: [tensor.subarray(0, 1), tensor.subarray(1)],
    usage: { prompt_tokens: 3 },
  };
  assert.deepEqual(embeddingList(answer, request({ encoding_format: "base64" })), {
    object: "list",
    model: "m",
    data: ["AACAPw==", "AAAAwA=="].map((embedding, index) => ({
      object: "embedding",
      index,
      embedding,
    })),
    usage: { prompt_tokens: 3, total_tokens: 3 },
  });
});

test("embeddingList refuses wrong vectors, and dimensions that the model ignored", () => {
  const seconds = [[], [1, 2], [NaN], [1e40], ["1"], 1];
  for (const answer of [undefined, {}, [[1]], ...seconds.map((second) => [[1], second])]) {
    assert.throws(() => embeddingList(answer, request()), { status: 500 }, JSON.stringify(answer));
  }
  assert.throws(() => embeddingList([[1], [2]], request({ dimensions: 8 })), { status: 400 });
});
