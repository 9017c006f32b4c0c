/** What a user of the agent example sees. The checks run in order, in one conversation. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import type { Page } from "playwright-core";
import { eventually } from "../../harness.ts";
import { EXAMPLE, type Stage } from "./stage.ts";

const PATIENT = { timeoutMs: 60_000 };
const COUNT = Array.from({ length: 20 }, (_, index) => index + 1).join(" ");

type Check = (stage: Stage, page: Page) => Promise<void>;

export const CHECKS: Readonly<Record<string, Check>> = {
  async "an answer survives a reload"(stage, page) {
    await beginCount(stage, page);
    await page.reload();
    await midAnswer(page);
    await finishCount(stage, page);
    assert.equal(stage.modelCalls.length, 1);
  },

  async "an answer survives a node that joins"(stage, page) {
    await beginCount(stage, page);
    await stage.start();
    await finishCount(stage, page);
  },

  async "an answer survives a kill -9 of its node, and shows no text twice"(stage, page) {
    await beginCount(stage, page);
    const { length } = stage.modelCalls;
    await stage.kill(stage.modelCalls.at(-1)!.node);
    await eventually(() => stage.modelCalls.length > length, PATIENT);
    await finishCount(stage, page);
    assert.equal(await page.evaluate("mostCopies"), 1);
  },

  async "stop ends the call of the model"(stage, page) {
    await beginCount(stage, page);
    await page.getByText("Stop").click();
    await eventually(() => stage.modelCalls.at(-1)!.isAborted, PATIENT);
    stage.release();
    await ready(page);
  },

  async "a tool that is denied does not run"(stage, page) {
    await say(page, "email eve never");
    await page.getByText("Deny").click();
    await lastAnswer(page).getByText("The tool has answered").waitFor();
    await ready(page);
    assert.equal(await lastAnswer(page).locator("[data-state=output-denied]").count(), 1);
    assert.deepEqual(emails(stage, "eve"), []);
  },

  async "a refusal of the model is final, and its reason does not reach the user"(stage) {
    const { length } = stage.modelCalls;
    await assert.rejects(ask(stage, "cy", "forbidden"), /refused the request with status 401\."/);
    assert.equal(stage.modelCalls.length, length + 1);
  },

  async "a message that is too long for the model does not fail later ones"(stage) {
    await assert.rejects(ask(stage, "di", "overflow"), /too long for the model/);
    assert.match((await ask(stage, "di", "hello")).stdout, /I am a scripted model/);
  },

  async "a conversation of more than a megabyte still gets answers"(stage) {
    const text = `hello ${"語".repeat(19_000)}`; // 57 KB
    const post = async (path: string, ...args: unknown[]) => {
      const headers = { authorization: "Bearer fay", "content-type": "application/json" };
      const init = { method: "POST", headers, body: JSON.stringify(args) };
      const response = await fetch(`${stage.url}/workflows/answer/fay/${path}`, init);
      assert.ok(response.ok, await response.text());
    };
    for (let n = 0; n < 20; n++) {
      await post(`a${n}/start`, { id: `q${n}`, role: "user", parts: [{ type: "text", text }] });
      await post(`a${n}/result`);
    }
  },

  async "an approval comes after a reload and a restart of all nodes"(stage, page) {
    await say(page, "email bob hello");
    await page.getByText("Approve").waitFor();
    await page.reload();
    await page.getByText("Approve").waitFor();
    await ready(page);
    await stage.kill(...stage.nodes.keys());
    await stage.start("built-in script");
    await page.getByText("Approve").click();
    await lastAnswer(page).getByText("was printed").waitFor();
    await ready(page);
    const texts = await lastAnswer(page).locator("p").allTextContents();
    assert.deepEqual(texts.map((text) => text.slice(0, 9)), ["My script", "The tool "]);
    assert.equal(emails(stage, "bob").length, 1);
    const shown = await lastAnswer(page).textContent();
    await page.reload();
    assert.equal(await lastAnswer(page).textContent(), shown);
    assert.equal(await page.locator("article").count(), 12);
  },

  async "the official MCP client adds a document, which the page then finds"(stage, page) {
    const script = fileURLToPath(new URL("mcp_client.mjs", import.meta.url));
    await run(Deno.execPath(), ["run", "-A", script, `${stage.url}/mcp`, "ann"]);
    await say(page, "search lighthouse");
    await lastAnswer(page).getByText('answered: ["The lighthouse is red."').waitFor();
    await ready(page);
  },

  async "a photo of 3 MB reaches the model, and is still shown after a reload"(_stage, page) {
    const photo = { name: "photo.png", mimeType: "image/png", buffer: Buffer.alloc(3_000_000) };
    await page.getByLabel("Photo").setInputFiles(photo);
    await say(page, "what is this?");
    await lastAnswer(page).getByText("I have got a photo").waitFor();
    await ready(page);
    await page.reload();
    await page.getByAltText("A photo").waitFor({ state: "attached" });
  },

  async "the caller in Python approves a tool"(stage) {
    const script = fileURLToPath(new URL("ask.py", EXAMPLE));
    const asking = run("python3", [script, "email cy hi", "--url", stage.url, "--user", "py"]);
    asking.child.stdin?.end("y\n");
    assert.match((await asking).stdout, /^My script.*\n\[sendEmail .*\nApprove.*was printed.*\n$/);
    assert.equal(emails(stage, "cy").length, 1);
  },

  async "a user reaches nothing of another user"(stage) {
    for (const path of ["entities/Conversation/ann/recent", "workflows/answer/ann/1/output"]) {
      const init = { method: "POST", headers: { authorization: "Bearer eve" } };
      const response = await fetch(`${stage.url}/${path}`, init);
      await response.body?.cancel();
      assert.equal(response.status, 403);
    }
  },
};

/** Runs in the page: how often the opening of an answer has ever stood in one message. */
export const COUNT_COPIES = `globalThis.mostCopies = 0;
new MutationObserver(() => {
  for (const { textContent } of document.querySelectorAll("article")) {
    mostCopies = Math.max(mostCopies, textContent.split("I am a scripted").length - 1);
  }
}).observe(document, { subtree: true, childList: true, characterData: true });`;

function run(program: string, args: string[]) {
  return promisify(execFile)(program, args, { timeout: PATIENT.timeoutMs });
}

function ask(stage: Stage, user: string, question: string) {
  const script = fileURLToPath(new URL("ask.py", EXAMPLE));
  return run("python3", [script, question, "--url", stage.url, "--user", user]);
}

function lastAnswer(page: Page) {
  return page.locator("article:last-of-type.assistant");
}

async function ready(page: Page): Promise<void> {
  await page.locator("main[data-status=ready]").waitFor();
}

async function say(page: Page, text: string): Promise<void> {
  await ready(page);
  const count = await page.locator("article").count();
  await page.getByLabel("Message").fill(text);
  await page.keyboard.press("Enter");
  await page.locator("article").nth(count + 1).waitFor({ state: "attached" });
}

async function beginCount(stage: Stage, page: Page): Promise<void> {
  stage.hold();
  await say(page, "count 20");
  await midAnswer(page);
}

async function midAnswer(page: Page): Promise<void> {
  await lastAnswer(page).getByText(" 1 2 3").waitFor();
  assert.equal(await page.locator("main").getAttribute("data-status"), "streaming");
}

async function finishCount(stage: Stage, page: Page): Promise<void> {
  stage.release();
  await ready(page);
  const whole = new RegExp(`^I am a scripted model in process \\d+\\.\\D+${COUNT}$`);
  assert.match(`${await lastAnswer(page).textContent()}`, whole);
}

function emails(stage: Stage, to: string): string[] {
  return stage.lines.filter((line) => line.includes("Email ") && line.includes(` to ${to}:`));
}
