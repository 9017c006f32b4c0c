import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import type { ZeroCopyOptions } from "../../../lib/actors/wire/zero_copy.ts";
import { embeddingList } from "../../../lib/openai/embedding_list.ts";
import { embeddingRequestOf } from "../../../lib/openai/requests.ts";
import { ZeroCopyDescriptor } from "../../../mod.ts";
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

const tensor = (buffer: ArrayBufferView, layout: Partial<ZeroCopyOptions>) =>
  new ZeroCopyDescriptor({ buffers: [buffer], ...layout });

/** The vectors that a client gets. They must be the same in both encodings. */
function served(answer: unknown): number[][] {
  const [floats, texts] = ["float", "base64"].map((encoding_format) => {
    const { data } = embeddingList(answer, request({ encoding_format }));
    return (data as { embedding: unknown }[]).map(({ embedding }) => embedding);
  });
  const bytes = texts!.map((text) => Uint8Array.from(Buffer.from(text as string, "base64")));
  assert.deepEqual(bytes.map(({ buffer }) => [...new Float32Array(buffer)]), floats);
  return floats as number[][];
}

test("embeddingList reads every numeric array, as rows and as a matrix", () => {
  const signed = [1, -2, 0, 96];
  const unsigned = [1, 2, 0, 224];
  const arrays = {
    int8: Int8Array.from(signed),
    uint8: Uint8Array.from(unsigned),
    int16: Int16Array.from(signed),
    uint16: Uint16Array.from(unsigned),
    int32: Int32Array.from(signed),
    uint32: Uint32Array.from(unsigned),
    int64: BigInt64Array.from(signed, BigInt),
    uint64: BigUint64Array.from(unsigned, BigInt),
    float16: Float16Array.from(signed),
    float32: Float32Array.from(signed),
    float64: Float64Array.from(signed),
  };
  const encoded = {
    bfloat16: Uint16Array.of(0x3f80, 0xc000, 0, 0x42c0),
    float8_e4m3fn: Uint8Array.of(0x38, 0xc0, 0, 0x6c),
    float8_e5m2: Uint8Array.of(0x3c, 0xc0, 0, 0x56),
  };
  for (const [name, array] of Object.entries({ ...arrays, ...encoded })) {
    const dtype = name as ZeroCopyOptions["dtype"];
    const numbers = name.startsWith("u") ? unsigned : signed;
    const rows = [array.subarray(0, 2), array.subarray(2)];
    const matrix = tensor(new Uint8Array(array.buffer), { dtype, shape: [2, 2] });
    const answers = [
      matrix,
      { vectors: matrix.withBuffers(rows) },
      rows.map((row) => tensor(row, { dtype, shape: [2] })),
      rows.map((row) => tensor(row, { dtype })),
      ...name in arrays && name !== "uint16" ? [rows] : [],
    ];
    for (const answer of answers) {
      assert.deepEqual(served(answer), [numbers.slice(0, 2), numbers.slice(2)], name);
    }
  }
});

test("embeddingList gives every finite float16 and bfloat16 its exact value", () => {
  const all = Uint16Array.from({ length: 65_536 }, (_, bits) => bits);
  const values = {
    float16: new Float16Array(all.buffer),
    bfloat16: new Float32Array(Uint32Array.from(all, (bits) => bits << 16).buffer),
  };
  for (const dtype of ["float16", "bfloat16"] as const) {
    const finite = all.filter((bits) => Number.isFinite(values[dtype][bits]));
    const vectors = served(tensor(finite, { dtype, shape: [2, finite.length / 2] }));
    assert.deepEqual(vectors.flat(), [...values[dtype]].filter(Number.isFinite));
  }
});

test("embeddingList follows the strides of a matrix", () => {
  const layout = { dtype: "int16", shape: [2, 3], strides: [2, 4] } as const;
  assert.deepEqual(served(tensor(Int16Array.of(1, 4, 2, 5, 3, 6), layout)), [[1, 2, 3], [4, 5, 6]]);
});

test("embeddingList refuses a tensor that is no matrix of finite real numbers", () => {
  const answers = [
    tensor(Uint16Array.of(0, 0x7c00), { dtype: "float16", shape: [2, 1] }),
    tensor(Uint16Array.of(0, 0xff80), { dtype: "bfloat16", shape: [2, 1] }),
    tensor(Uint8Array.of(0, 0x7f), { dtype: "float8_e4m3fn", shape: [2, 1] }),
    tensor(Uint8Array.of(0, 0x7c), { dtype: "float8_e5m2", shape: [2, 1] }),
    tensor(new Uint8Array(2), { dtype: "bool", shape: [2, 1] }),
    tensor(new Float32Array(4), { dtype: "complex64", shape: [2, 1] }),
    tensor(new Int8Array(3), { dtype: "int8", shape: [3, 1] }),
    tensor(new Int8Array(2), { dtype: "int8", shape: [2, 1, 1] }),
    tensor(new Int8Array(1), { dtype: "int8", shape: [2, 2 ** 40], strides: [0, 0] }),
    [[1], tensor(new Int8Array(1), {})],
    [[1], Uint16Array.of(0x3c00)],
    [[1], new DataView(new ArrayBuffer(1))],
  ];
  for (const answer of answers) assert.throws(() => served(answer), { status: 500 });
});
