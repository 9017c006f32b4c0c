/** Passphrases that end with the line break of a file: nodes of the release use it, those of today do not. */

import assert from "node:assert/strict";
import { runtime } from "../../harness.ts";
import type { ReadyChild } from "../../tools/other_runtime.ts";
import { isLong } from "../../tools/test_length.ts";
import { Host } from "./host.ts";
import { startWithRelease, test } from "./release.ts";

const SECRET = "a passphrase that is long enough";
const SCRIPT = new URL("./node_script.ts", import.meta.url);

const CASES = [
  { released: SECRET, first: "release", shortOn: "deno" },
  { released: SECRET, first: "today", shortOn: "bun" },
  { released: `${SECRET}\n`, first: "release", shortOn: "bun" },
  { released: `${SECRET}\n`, first: "today", shortOn: "deno" },
] as const;

for (const { released, first } of CASES.filter(({ shortOn }) => isLong || shortOn === runtime)) {
  const which = released === SECRET ? "without the line break" : "with it";
  test(`a passphrase with a line break links to a node of the release ${which}, ${first} first`, async () => {
    const passphrase = `${SECRET}\n`;
    await using opening = new AsyncDisposableStack();
    let child: ReadyChild | undefined = undefined;
    opening.defer(() => child?.[Symbol.asyncDispose]()); // last, since the other would look for it
    const today = opening.use(new Host());
    const addr = first === "today" ? await today.start("today-1", { passphrase }) : undefined;
    const options = { passphrase: released, ...(addr !== undefined && { seeds: [addr] }) };
    child = await startWithRelease(SCRIPT, ["release-1", JSON.stringify(options)]);
    if (addr === undefined) await today.start("today-1", { passphrase, seeds: [child.line] });
    const host = await today.at("today-1").resolve("host", { timeoutMs: 20_000 });
    await Promise.all([
      today.talk("today-1", "release-1"),
      host.asType(Host).talk("release-1", "today-1"),
    ]);
    assert.equal(today.at("today-1").members().length, 2);
  });
}
