import assert from "node:assert/strict";
import { chatRequestOf, embeddingRequestOf } from "../../../lib/openai/requests.ts";
import { test } from "../../harness.ts";

const chat = { model: "llm", messages: [{ role: "user", content: "hello" }] };

function assertRefused(
  read: (body: unknown) => unknown,
  good: object,
  bad: Record<string, unknown[]>,
) {
  for (const [name, values] of Object.entries(bad)) {
    const error = { status: 400, message: new RegExp(`^Cannot use "${name}"`) };
    for (const value of values) assert.throws(() => read({ ...good, [name]: value }), error);
  }
}

test("chatRequestOf keeps zeros and unknown fields, and drops known nulls", () => {
  const kept = { ...chat, temperature: 0, top_k: null, max_tokens: 5 };
  assert.deepEqual(chatRequestOf({ ...kept, tools: null }), { ...kept, max_completion_tokens: 5 });
  assert.equal(chatRequestOf({ ...kept, max_completion_tokens: 9 }).max_completion_tokens, 9);
});

test("chatRequestOf accepts a part whose text is null, and gives the model no null", () => {
  const content = [{ type: "image_url", text: null }, { type: "text", text: null }];
  const { messages } = chatRequestOf({ ...chat, messages: [{ role: "user", content }] });
  assert.deepEqual(messages[0]?.content, [{ type: "image_url" }, { type: "text", text: "" }]);
});

test("embeddingRequestOf tells LangChain's users how to send text instead of token ids", () => {
  const read = () => embeddingRequestOf({ model: "embedder", input: [[1, 2]] });
  assert.throws(read, { status: 400, message: /check_embedding_ctx_length=False/ });
});

test("chatRequestOf names the field that is wrong", () => {
  const contents = [1, ["a"], [{ type: "text" }]].map((content) => [{ role: "user", content }]);
  assertRefused(chatRequestOf, chat, {
    model: [undefined, null, 1],
    messages: [undefined, "a", [], [null], [{}], ...contents],
    tools: [{}, [{ type: "function" }], [{ type: "function", function: {} }]],
    max_tokens: [0, 1.5, "1"],
    temperature: [-1, 3, "1"],
    stop: [1, [1]],
    n: [2],
    stream: ["true"],
    stream_options: [true, { include_usage: 1 }],
  });
});

test("embeddingRequestOf names the field that is wrong", () => {
  assertRefused(embeddingRequestOf, { model: "embedder", input: "a" }, {
    input: [undefined, [], [1, 2], [[1, 2]], Array(2_049).fill("a")],
    encoding_format: ["hex"],
    dimensions: [0],
  });
});

test("chatRequestOf takes a limit of -1 tokens for no limit, as llama.cpp does", () => {
  assert.deepEqual(chatRequestOf({ ...chat, max_tokens: -1, max_completion_tokens: -1 }), chat);
  const limited = chatRequestOf({ ...chat, max_tokens: 5, max_completion_tokens: -1 });
  assert.equal(limited.max_completion_tokens, 5);
  assertRefused(chatRequestOf, chat, { max_tokens: [-2], max_completion_tokens: [-2] });
});
