import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import * as pul from "../../mod.ts";
import { openai } from "../../lib/openai/mod.ts";
import { OPENAI_LIMITS } from "../../lib/openai/options.ts";
import { test } from "../harness.ts";
import { Serving } from "./serving.ts";

test("openai: allow decides what a user sees and uses, and the model gets the user", async () => {
  await using serving = await Serving.start(1, {
    models: { llm: "llm", large: "llm" },
    identify: ({ headers }) => headers.get("authorization"),
    allow: ({ user, model }) => Promise.resolve(user === "admin" || model === "llm"),
  });
  const as = (authorization: string) => ({ headers: { authorization } });
  assert.equal(await serving.ask(["a"]), "401 unauthenticated");
  assert.equal(await serving.ask(["a"], { model: "large" }, as("guest")), "403 forbidden");
  assert.equal(await serving.ask(["a"], { model: "large" }, as("admin")), "a[DONE]");
  assert.deepEqual(serving.models[0]?.requests.map(({ user }) => user), ["admin"]);
  const { data } = await (await serving.app.request("/v1/models", as("guest"))).json();
  assert.deepEqual(data.map(({ id }: { id: string }) => id), ["llm"]);
  assert.equal((await serving.app.request("/v1/models/large", as("guest"))).status, 403);
});

test("openai: bad requests get a clear answer and reach no model", async () => {
  await using serving = await Serving.start(1, {
    limits: { maxBodyBytes: 50_000, bodyTimeoutMs: 1_000 },
  });
  const deep = "[".repeat(5_000) + "]".repeat(5_000);
  const nested = `{"model":"llm","messages":[{"role":"user"}],"extra":${deep}}`;
  for (const body of ["", "{", "null", "[]", nested.replace(deep, '{"__proto__":1}')]) {
    assert.equal(await serving.ask([], {}, { body }), "400 invalid-message", body.slice(0, 20));
  }
  assert.equal(await serving.ask([], {}, { body: nested }), "413 limit-exceeded");
  for (const model of ["actors/llm", "system/core", "constructor", "__proto__"]) {
    assert.equal(await serving.ask([], { model }), "404 model_not_found");
  }
  assert.equal(await serving.ask(["a".repeat(50_000)]), "413 limit-exceeded");
  assert.equal(await serving.ask([], {}, { body: new ReadableStream() }), "408 timeout");
  assert.equal(serving.runs, 0);
}, { tier: "timed" });

test("openai: a model may return its answer whole, and a missing method is a 400", async () => {
  await using system = await pul.actorSystem({ storage: "memory", logger: pul.silentLogger });
  class Terse {
    chat() {
      return "yes";
    }
  }
  await system.spawnClass(Terse, { name: "terse" });
  const app = openai({ system, models: { terse: "terse" } });
  const body = JSON.stringify({ model: "terse", messages: [{ role: "user" }], input: "a" });
  const chat = await app.request("/v1/chat/completions", { method: "POST", body });
  assert.equal((await chat.json()).choices[0].message.content, "yes");
  const embed = await app.request("/v1/embeddings", { method: "POST", body });
  assert.deepEqual([embed.status, (await embed.json()).error.param], [400, "model"]);
});

test("openai: the headers of the official client pass a CORS preflight", async () => {
  const origin = "https://example.com";
  const app = openai({ models: { llm: "llm" }, cors: { origin } });
  const wanted = "authorization,x-stainless-timeout";
  const { headers } = await app.request("/v1/chat/completions", {
    method: "OPTIONS",
    headers: {
      origin,
      "access-control-request-method": "POST",
      "access-control-request-headers": wanted,
    },
  });
  assert.equal(headers.get("access-control-allow-origin"), origin);
  assert.equal(headers.get("access-control-allow-headers"), wanted);
});

test("openai: wrong options throw at once and are named", () => {
  const models = { llm: "llm" };
  const cases: [unknown, RegExp][] = [
    [undefined, /TypeError.*"models"/],
    [{ models: {} }, /TypeError.*"models"/],
    [{ models, model: "llm" }, /TypeError.*"model"/],
    [{ models, allow: true }, /TypeError.*"allow"/],
    [{ models, limits: { maxAttempts: 0 } }, /RangeError.*"maxAttempts"/],
    [{ models: { llm: null } }, /TypeError.*"llm"/],
    [{ models: { llm: "system/core" } }, /TypeError.*system/],
    [{ models: { llm: { actor: "a", prefixAffinity: 1 } } }, /TypeError.*"prefixAffinity"/],
    [{ models: { llm: { actor: "a", maxRequestsPerInstance: 0.5 } } }, /RangeError.*"maxRequests/],
  ];
  for (const [options, error] of cases) assert.throws(() => openai(options as never), error);
});

test("docs/reference/models.md lists each limit with its default", () => {
  const page = readFileSync(new URL("../../docs/reference/models.md", import.meta.url), "utf8");
  for (const [name, value] of Object.entries(OPENAI_LIMITS)) {
    assert.ok(page.replaceAll(" ", "").includes(`|\`${name}\`|${value}|`), name);
  }
});
