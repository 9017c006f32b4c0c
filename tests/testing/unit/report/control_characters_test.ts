import assert from "node:assert/strict";
import { simulate } from "../../../../lib/testing/mod.ts";
import * as pul from "../../../../mod.ts";
import { test } from "../../../harness.ts";

const Users = pul.remote(
  class Users {
    last = "";
    find(name: string): never {
      this.last = name;
      throw new Error(`no user ${name}`);
    }
  },
);

async function reportOf(text: string, end: () => boolean): Promise<string> {
  const options = { name: `text ${text}`, seeds: 2, timeline: false } as const;
  const error = await simulate(options, async (_seed, run) => {
    await run.start(1, { onStart: () => Users.spawn({ name: "users" }) });
    run.sometimes(text, true);
    await (await Users.resolve("users")).find(text).catch(() => {});
    await run.check(text, end);
  }).then(() => assert.fail("it has passed"), (error: Error) => error);
  return error.message;
}

test("the report of a simulation passes no control characters to the terminal", async () => {
  for (const text of ["\x1b[2Jann", "\x9b2Jann", "a\rb", "\x07", "\u202eann"]) {
    const report = await reportOf(text, () => assert.fail(`found ${text}`));
    assert.match(report, /no user/);
    assert.doesNotMatch(report.replaceAll("\n", ""), /[\p{Cc}\u202e]/u);
  }
});

test("the report of a simulation shows a coloured assertion without escapes", async () => {
  const report = await reportOf(
    "sum",
    () => assert.fail("\x1b[32m+ 1\x1b[39m\n\x1b[31m- 2\x1b[39m"),
  );
  assert.match(report, /does not hold: \+ 1\n- 2/);
});
