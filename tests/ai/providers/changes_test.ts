/** Short chats with the real packages, in which something makes earlier answers invalid. */

import assert from "node:assert/strict";
import type * as ai from "ai";
import { test } from "../../harness.ts";
import { isLong } from "../../tools/test_length.ts";
import { question } from "../chat/site.ts";
import { APIS, App, PROVIDERS } from "./app.ts";
import {
  calling,
  FINE,
  isExtension,
  refusalsOf,
  type Reply,
  serve,
  type Server,
} from "./server.ts";

const SEARCH: Reply = { ...FINE, searches: true };

/** Answers to a repeated request. The next request must know of the refusal from them. */
const AFTER_REFUSAL: Record<string, (app: App) => Promise<unknown>> = {
  "an answer without thinking": (app) => app.ask([{ text: FINE.text }]),
  "a tool call without thinking": (app) => app.ask([{ calls: ["lookup"] }]),
  "a web search": (app) => app.ask([SEARCH]),
  "an approved call": (app) => app.decide({ approved: true }),
  "Stop in the text": (app) => app.stopAt("text"),
  "Stop at an approval": (app) => app.stopAt("approval"),
};

/** Does what makes each of Anthropic, OpenAI and Google refuse its earlier answers. */
async function invalidate(app: App, server: Server): Promise<void> {
  server.api.forget?.();
  await app.deploy({ instructions: "Be kind.", modelIndex: 1 });
}

function lastPrompt({ exchanges }: Server): string {
  return exchanges.at(-1)!.prompt.join();
}

/** One of three shares of some cases; in the long form, all cases. */
function shareOf<Case>(cases: Record<string, Case>, share: number): [string, Case][] {
  return Object.entries(cases).filter((_, index) => isLong || index % 3 === share);
}

for (const [share, provider] of (["anthropic", "openai", "google"] as const).entries()) {
  for (const [name, answer] of shareOf(AFTER_REFUSAL, share)) {
    test(`${provider}: after a refusal and ${name}, no request is refused again`, async () => {
      await using server = await serve(APIS[provider]());
      await using app = await App.start({ server });
      await app.ask([calling("lookup")]);
      await invalidate(app, server);
      await answer(app);
      await app.ask();
      assert.equal(refusalsOf(server).length, 1);
      const refused = server.exchanges.findIndex(({ refusal }) => refusal);
      assert.ok(isExtension(server.exchanges.at(-1)!, server.exchanges[refused + 1]!));
    });
  }

  test(`${provider}: after a refusal, Stop in the thinking costs at most one more`, async () => {
    await using server = await serve(APIS[provider]());
    await using app = await App.start({ server });
    await app.ask([calling("lookup")]);
    await invalidate(app, server);
    await app.stopAt("thought"); // nothing of this answer is stored
    await app.ask();
    await app.ask();
    assert.ok(refusalsOf(server).length <= 2);
  });

  test(`${provider}: a web search is sent back until it is refused, and then only its answer`, async () => {
    await using server = await serve(APIS[provider]());
    await using app = await App.start({ server });
    const search = /"srvtoolu_|"ws_|GOOGLE_SEARCH_WEB/;
    await app.ask([SEARCH]);
    await app.ask();
    assert.match(lastPrompt(server), search);
    await invalidate(app, server);
    await app.ask();
    await app.ask();
    assert.doesNotMatch(lastPrompt(server), search);
    assert.match(lastPrompt(server), /Question 1.*Fine.*Question 2/);
    assert.equal(refusalsOf(server).length, 1);
  });
}

/** What has happened in a chat, besides a tool call, before it moves to another provider. */
const BEFORE_MOVE: Record<string, (app: App, server: Server) => Promise<unknown>> = {
  "a denial": (app) => app.decide({ approved: false }),
  "a web search": (app) => app.ask([SEARCH]),
  "a deploy": (app, server) => app.decide({ approved: true }, () => invalidate(app, server)),
};

for (const from of PROVIDERS) {
  for (const [share, to] of PROVIDERS.filter((provider) => provider !== from).entries()) {
    for (const [name, prepare] of shareOf(BEFORE_MOVE, share)) {
      if (to === "deepseek" && name === "a web search" && from !== "google") continue; // see below
      test(`a chat with ${name} moves from ${from} to ${to} and back, with at most one refusal each way`, async () => {
        await using first = await serve(APIS[from]());
        await using second = await serve(APIS[to]());
        await using app = await App.start({ server: first });
        await app.ask([calling("lookup", "weather")]);
        await prepare(app, first);
        for (const server of [second, first]) {
          server.exchanges.length = 0;
          await app.deploy({ server });
          await app.ask([calling("lookup")]);
          await app.ask();
          assert.ok(refusalsOf(server).length <= 1);
          assert.match(lastPrompt(server), /Question 1.*Rain/);
        }
      });
    }
  }
}

// DeepSeek refuses the search, and in the plain request the tool calls without their reasoning.
for (const from of ["anthropic", "openai"] as const) {
  test(`a chat with tool calls moves from ${from} to deepseek once its web search is removed`, async () => {
    await using first = await serve(APIS[from]());
    await using second = await serve(APIS.deepseek());
    await using app = await App.start({ server: first });
    await app.ask([calling("lookup")]);
    await app.ask([SEARCH]);
    await app.deploy({ server: second });
    await assert.rejects(app.ask(), /tool_calls must be followed/);
    await app.handle.remove((await app.handle.messages())[3]!.id);
    await app.ask();
  });
}

test("openai: with store: false, all encrypted reasoning is sent back and nothing is refused", async () => {
  await using server = await serve(APIS.openai());
  await using app = await App.start({ server, providerOptions: { openai: { store: false } } });
  await app.ask([calling("broken"), SEARCH]);
  await app.decide({ approved: true }, () => invalidate(app, server));
  await app.stopAt("text");
  const proofs = server.exchanges.flatMap(({ proof }) => proof ?? []);
  await app.ask();
  for (const proof of proofs) {
    assert.ok(lastPrompt(server).includes(`"encrypted_content":"${proof}"`));
  }
  assert.deepEqual(refusalsOf(server), []);
});

test("openai: with a conversation, the answers that it holds are not sent again", async () => {
  await using server = await serve(APIS.openai());
  await using app = await App.start({ server, providerOptions: { openai: { conversation: "c" } } });
  await app.ask([calling("lookup")]);
  await app.ask();
  assert.doesNotMatch(lastPrompt(server), /Fine|"function_call"/);
  assert.deepEqual(refusalsOf(server), []);
});

for (const provider of PROVIDERS) {
  test(`${provider}: a chat that another app has exported goes on after append`, async () => {
    await using server = await serve(APIS[provider]());
    await using other = await App.start({ server });
    await other.ask([calling("lookup"), SEARCH]);
    await using app = await App.start({ server });
    await invalidate(app, server);
    await app.handle.append(await other.handle.messages());
    await app.ask();
    await app.ask();
    assert.match(lastPrompt(server), /order.*Fine/);
    assert.equal(refusalsOf(server).length, provider === "deepseek" ? 0 : 1);
  });

  test(`${provider}: appended replies, empty texts and open calls make a valid request`, async () => {
    await using server = await serve(APIS[provider]());
    await using app = await App.start({ server });
    const parts: ai.UIMessage["parts"] = [
      { type: "reasoning", text: "Hm." },
      { type: "text", text: "" },
      { type: "tool-weather", toolCallId: "open", state: "input-available", input: {} },
    ];
    await app.handle.append([{ ...question("Welcome"), role: "assistant" }]);
    await app.ask();
    await app.handle.append([
      { ...question("Bob"), role: "assistant" },
      question("Unanswered"),
      question("Imported"),
      { id: "call", role: "assistant", parts },
    ]);
    await app.ask();
    assert.match(lastPrompt(server), /Welcome.*Bob.*Unanswered.*Imported/);
    assert.doesNotMatch(lastPrompt(server), /Rain/);
    assert.deepEqual(refusalsOf(server), []);
  });
}
