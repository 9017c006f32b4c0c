/**
 * A chat with the default options on a real llama.cpp server, whose context has 2 048 tokens and
 * whose template demands alternating roles. It takes the variables of `servers_check.ts`.
 */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { dirname, join } from "node:path";
import process from "node:process";
import { promisify } from "node:util";
import { createOpenAICompatible } from "@ai-sdk/openai-compatible";
import { streamText } from "ai";
import * as pul from "../../../mod.ts";
import { type Chat, chat, durable } from "../../../lib/ai/mod.ts";
import { linesOf, Page, reply } from "../../ai/chat/site.ts";
import { group } from "../../tools/check_groups.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import { freePort } from "../../transports/loopback.ts";
import { downloadModel, installServer, LlamaServer, MODEL, SERVER_KEY } from "./llama.ts";

/** The model's own format, with the rule that the templates of Gemma and Mistral have. */
const TEMPLATE = `
{%- for message in messages if message.role != 'system' -%}
  {%- if (message.role == 'user') != (loop.index0 is even) -%}
    {{- raise_exception('Conversation roles must alternate user/assistant/user/assistant/...') -}}
  {%- endif -%}
{%- endfor -%}
{%- for message in messages -%}
  {{- '<|im_start|>' + message.role + '\\n' + message.content + '<|im_end|>\\n' -}}
{%- endfor -%}
{{- '<|im_start|>assistant\\n' -}}`.trim();

const QUESTIONS = 60;
/** The numbers of the questions at which something else happens. */
const AT = { stop: 5, append: 30, paste: 40, edit: 50 };
/** Eleven tokens. With eight in each question, the context is full before `maxHistory` is. */
const FILLER = "The river runs past the old mill to the sea. ";

const check = group({ name: "a chat on llama.cpp with a small context and a strict template" });

check("of 60 questions with a Stop, an append and an edit, only a long paste fails", async () => {
  const program = process.env.PULSING_TEST_LLAMA_SERVER || await installServer();
  await using folder = await temporaryFolder();
  const gguf = join(folder.path, "one_layer.gguf");
  await keepOneLayer(program, process.env.PULSING_TEST_GGUF || await downloadModel(), gguf);
  const flags = ["--jinja", "--chat-template", TEMPLATE];
  await using server = new LlamaServer(program, gguf, await freePort(), flags);
  await server.start();
  const connection = new Connection();
  const settings = { name: "llama", baseURL: `http://${server.addr}/v1`, apiKey: SERVER_KEY };
  const model = createOpenAICompatible({ ...settings, fetch: connection.fetch })(MODEL);
  await using system = await pul.actorSystem({ storage: "memory", logger: pul.silentLogger });
  await using support = chat("support", (run, { messages }) =>
    streamText({
      ...durable(run, { model }),
      instructions: "Be brief.",
      messages,
      maxOutputTokens: 4,
      providerOptions: { llama: { grammar: 'root ::= "Yes"' } },
      onError() {},
    }), { system });
  const conversation = support.at("ann", "1");

  const failures = new Map<number, string>();
  for (connection.question = 1; connection.question <= QUESTIONS; connection.question++) {
    const number = connection.question;
    if (number === AT.stop) {
      const held = connection.holdNext();
      const stopped = assert.rejects(conversation.send("Wait"), { kind: "cancelled" });
      await held;
      await conversation.stop();
      await stopped;
    }
    if (number === AT.append) await conversation.append([reply("note", "Your parcel has left.")]);
    await conversation.send(textOf(number)).catch((error) => failures.set(number, error.message));
    if (number === AT.edit) await editLastQuestion(support, "Name a colour.");
  }

  assert.deepEqual([...failures.keys()], [AT.paste], JSON.stringify([...failures]));
  assert.match(failures.get(AT.paste)!, /too long/);
  const tooLong = connection.refusedAt(/exceeds the available context size \(2048 tokens\)/);
  const roles = connection.refusedAt(/Jinja Exception: Conversation roles must alternate/);
  assert.ok(tooLong.some((number) => number < AT.append), "the history has always fitted");
  assert.ok(tooLong.includes(AT.paste), "the server has not seen the paste");
  // Beside the cuts, the whole history is tried again after 1, 2 and 4 answers, and then every 8.
  const trials = 3 + (QUESTIONS - tooLong[0]!) / 8;
  assert.ok(new Set(tooLong).size <= 6 + trials, `the cuts were not kept: refused at ${tooLong}`);
  assert.ok(roles.includes(AT.stop) && roles.includes(AT.append), `roles refused at ${roles}`);
  assert.equal(
    connection.refusals.length,
    tooLong.length + roles.length,
    "there were other errors",
  );
  // The paste has not cost the chat the turns before it.
  assert.ok(connection.accepted.get(AT.paste + 1)?.includes(textOf(AT.paste - 1)));
  assert.equal(linesOf(await conversation.messages()).at(-1), "Yes");
  const edited = connection.accepted.get(AT.edit + 1) ?? "";
  assert.ok(edited.includes("Name a colour.") && !edited.includes(textOf(AT.edit)), edited);
  return `The server refused ${tooLong.length} requests as too long, and ${roles.length} for roles`;
});

/** Copies the first of the model's 30 layers. That reads fast, but needs a grammar to speak. */
async function keepOneLayer(server: string, from: string, to: string): Promise<void> {
  const layers = Array.from({ length: 29 }, (_, index) => index + 1).join();
  const program = join(dirname(server), "llama-quantize"); // without a folder, it is on the PATH
  await promisify(execFile)(program, ["--prune-layers", layers, from, to, "COPY"]);
}

function textOf(number: number): string {
  const repeats = number === AT.paste ? 300 : 8;
  return `${FILLER.repeat(repeats)}Say ${number}.`;
}

/** Edits as a page does, with the SDK's own chat logic. */
async function editLastQuestion(support: Chat, text: string): Promise<void> {
  const fetch = (path: string, init?: RequestInit) =>
    support.fetch(new Request(`http://chat.invalid/api/chat${path}`, init), { user: "ann" });
  const page = new Page({ fetch }, await support.at("ann", "1").messages(), {});
  await page.sendMessage({ text, messageId: page.messages.at(-2)!.id });
  assert.ifError(page.error);
  assert.equal(linesOf(await support.at("ann", "1").messages()).at(-2), text);
}

/** The connection to the server. It records what the server answers to each question. */
class Connection {
  question = 0;
  readonly refusals: { question: number; body: string }[] = [];
  /** The body of the last request that the server has accepted for each question. */
  readonly accepted = new Map<number, string>();
  #onHeld: (() => void) | undefined;

  readonly fetch = (async (url, init) => {
    const { question } = this;
    const response = await fetch(url, init);
    if (this.#onHeld) return await this.#hold(response, init!.signal!);
    if (response.ok) this.accepted.set(question, `${init?.body}`);
    else this.refusals.push({ question, body: await response.clone().text() });
    return response;
  }) as typeof fetch;

  /** Keeps the next response from the chat, so that a Stop comes before the first word. */
  holdNext(): Promise<void> {
    return new Promise((resolve) => this.#onHeld = resolve);
  }

  /** The numbers of the questions for which the server has refused a request with this text. */
  refusedAt(text: RegExp): number[] {
    return this.refusals.filter(({ body }) => text.test(body)).map(({ question }) => question);
  }

  async #hold(response: Response, signal: AbortSignal): Promise<never> {
    await response.body?.cancel();
    const aborted = new Promise((resolve) => signal.addEventListener("abort", resolve));
    this.#onHeld?.();
    this.#onHeld = undefined;
    await aborted;
    throw signal.reason;
  }
}
