/** A chat of 120 questions with the default bounds, through each provider's real package. */

import assert from "node:assert/strict";
import type * as ai from "ai";
import { test } from "../../harness.ts";
import { isLong } from "../../tools/test_length.ts";
import { APIS, App, type Place, type Provider, PROVIDERS, TOOLS } from "./app.ts";
import { calling, type Exchange, isExtension, refusalsOf, serve, type Server } from "./server.ts";

const QUESTIONS = 120;

const FILES: Record<number, ai.FileUIPart> = {
  2: { type: "file", mediaType: "image/png", url: "data:image/png;base64,iVBORw0KGgoAAAAA" },
  7: {
    type: "file",
    mediaType: "application/pdf",
    url: "data:application/pdf;base64,JVBERi0xLjQK",
  },
  62: { type: "file", mediaType: "image/png", url: "data:image/png;base64,iVBORw0KGgoBBBBB" },
};

/** The numbers of the questions at which something happens. */
const TOOL_ERRORS = [10, 70];
const DENIALS = [18, 85];
const APPROVALS = [22, 101];
const STOPS: Record<number, Place> = { 14: "text", 44: "thought", 74: "approval", 113: "text" };
const NEW_MODEL = 34;
const DEPLOY = 58;
const FORGETTING = 98;

/** One answer's requests. */
interface Answer {
  readonly number: number;
  readonly exchanges: Exchange[];
}

for (const provider of isLong ? PROVIDERS : ["anthropic"] as const) {
  test(
    `${provider}: no answer of a long chat fails, and nine in ten first requests extend the accepted one before`,
    async () => {
      await using server = await serve(APIS[provider]());
      await using app = await App.start({ server });
      const answers: Answer[] = [];
      for (let number = 1; number <= QUESTIONS; number++) {
        const start = server.exchanges.length;
        await play(number, app, server);
        answers.push({ number, exchanges: server.exchanges.slice(start) });
      }
      const cuts = changed(
        answers,
        (now, before) => oldestQuestion(now) !== oldestQuestion(before),
      );
      const againstFirst = changed(answers, (now, before) => !isExtension(now[0]!, before[0]!));
      const againstAccepted = changed(
        answers,
        (now, before) => !isExtension(now[0]!, accepted(before)),
      );
      assert.ok(cuts.length > 0);
      assertRare(againstAccepted);
      assertRare(changed(answers, (now, before) => !isExtension(accepted(now), accepted(before))));
      // A refused request is never extended, and Anthropic refuses one at each cut.
      if (provider !== "anthropic") assertRare(againstFirst);
      for (const answer of answers) {
        const allowed = invalidations(provider, cuts).includes(answer.number) ? 1 : 0;
        assert.ok(refusalsOf(answer).length <= allowed, `${answer.number}: ${refusalsOf(answer)}`);
      }
      assertFilesStay(server);
      assertReasoningReturns(server);
    },
    { tier: "slow" },
  );
}

async function play(number: number, app: App, server: Server): Promise<unknown> {
  if (number === NEW_MODEL) await app.deploy({ modelIndex: 1 });
  if (number === FORGETTING) server.api.forget?.();
  if (number === DEPLOY) {
    const code = { instructions: "Be kind.", tools: { ...TOOLS, track: TOOLS.lookup! } };
    return app.decide({ approved: true }, () => app.deploy(code));
  }
  if (APPROVALS.includes(number)) return app.decide({ approved: true });
  if (DENIALS.includes(number)) return app.decide({ approved: false });
  if (TOOL_ERRORS.includes(number)) return app.ask([calling("broken")]);
  if (STOPS[number]) return app.stopAt(STOPS[number]);
  if (FILES[number]) return app.ask([], [FILES[number]]);
  if (number % 12 === 0) return app.ask([calling("lookup", "weather"), calling("lookup")]);
  return app.ask(number % 4 === 0 ? [calling("lookup")] : []);
}

/** The questions at which a provider has a reason to refuse one request. */
function invalidations(provider: Provider, cuts: number[]): number[] {
  // Later answers get another text for a hidden error than its own answer did.
  const reworded = TOOL_ERRORS.map((number) => number + 1);
  const anthropic = [...cuts, ...reworded, DEPLOY];
  return { anthropic, openai: [FORGETTING], google: [NEW_MODEL], deepseek: [] }[provider];
}

/** The numbers of the answers whose requests differ from those of the answer before. */
function changed(
  answers: Answer[],
  differs: (now: Exchange[], before: Exchange[]) => boolean,
): number[] {
  return answers.slice(1)
    .filter(({ exchanges }, at) => differs(exchanges, answers[at]!.exchanges))
    .map(({ number }) => number);
}

function accepted(exchanges: Exchange[]): Exchange {
  return exchanges.find(({ refusal }) => !refusal)!;
}

function oldestQuestion([first]: Exchange[]): string {
  return first!.prompt.join().match(/Question \d+/)![0];
}

function assertRare(misses: number[]): void {
  assert.ok(misses.length <= (QUESTIONS - 1) / 10, `No extension at ${misses}`);
}

function assertFilesStay({ exchanges }: Server): void {
  for (const sent of exchanges.map(({ prompt }) => prompt.join())) {
    for (const [number, { url }] of Object.entries(FILES)) {
      const hasFile = sent.includes(url.split(",")[1]!);
      assert.equal(hasFile, sent.includes(`Question ${number}.`), `The file of ${number}`);
    }
  }
}

/** A client that never sent reasoning back would pass most rules. */
function assertReasoningReturns({ exchanges }: Server): void {
  for (const [at, { prompt }] of exchanges.entries()) {
    const proof = exchanges[at - 1]?.proof;
    if (proof) assert.ok(prompt.join().includes(proof), `Request ${at} lacks the last reasoning`);
  }
}
