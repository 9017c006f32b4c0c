/** The pages are complete, name files that are there, and promise what tests hold. */

import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { posix } from "node:path";
import { DEFAULT_LIMITS } from "../lib/limits.ts";
import { Ext } from "../lib/wire/codec_hooks.ts";
import { FrameKind } from "../lib/wire/frame.ts";
import { test } from "./harness.ts";
import { anchorOf, faultsOf, findTests, promisesOf, readPage, readTests } from "./promises.ts";
import { ROOT } from "./source_file.ts";

const page = readPage();
const files = findTests();

test("docs/semantics.md: every promise names tests that are there", () => {
  const count = [...promisesOf(page).values()].flat().length;
  assert.ok(count > 200, `${count} promises were found`);
  assert.deepEqual(faultsOf(page, readTests(), files).map(({ text }) => text), []);
});

test("docs/semantics.md: every item of a list begins with the name of a promise", () => {
  const [, text = ""] = page.split(/^## Words$/m);
  const items = text.match(/^- .*/gm) ?? [];
  assert.deepEqual(items.filter((item) => !item.startsWith("- **")), []);
});

test("docs/semantics.md: its contents have every heading", () => {
  const headings = [...page.matchAll(/^(##+) (.*)/gm)].filter(([, , text]) => text !== "Contents");
  const wanted = headings.map(([, level = "", text = ""]) =>
    `${"  ".repeat(level.length - 2)}- [${text}](#${anchorOf(text)})`
  );
  assert.deepEqual(page.match(/^ *- \[.*\]\(#.*\)$/gm), wanted);
});

test("docs/semantics.md explains every kind of error, in the order of errors.ts", () => {
  const source = readFileSync(`${ROOT}lib/errors.ts`, "utf8");
  const [, union = ""] = /type ErrorKind =([^;]*);/.exec(source) ?? [];
  const [, section = ""] = /^### Error kinds$(.*?)^Kinds that/ms.exec(page) ?? [];
  const kinds = [...union.matchAll(/"([a-z-]+)"/g)].map(([, kind]) => kind);
  assert.ok(kinds.length > 30, `${kinds.length} kinds were found`);
  const rows = [...section.matchAll(/^\| `"([a-z-]+)"`/gm)].map(([, kind]) => kind);
  assert.deepEqual(rows, kinds);
});

test("docs/semantics.md has every limit with its default", () => {
  const units: Readonly<Record<string, number>> = {
    "": 1,
    ms: 1,
    s: 1_000,
    KiB: 1_024,
    MiB: 1_024 ** 2,
    GiB: 1_024 ** 3,
  };
  const [, section = ""] = /^## Limits$(.*?)^## /ms.exec(page) ?? [];
  const rows = section.matchAll(/^\| `(\w+)` +\| ([\d ]+?) ?([A-Za-z]*) *\|/gm);
  const limits = [...rows].map(([, name, digits = "", unit = ""]) =>
    [name, Number(digits.replaceAll(" ", "")) * (units[unit] ?? NaN)] as const
  );
  assert.deepEqual(Object.fromEntries(limits), { ...DEFAULT_LIMITS });
});

test("docs/protocol.md has every kind of frame and every extension, with their numbers", () => {
  const protocol = readFileSync(`${ROOT}docs/protocol.md`, "utf8");
  const frames = [...protocol.matchAll(/^\| `([0-9a-f]{2})` \| (\w+)/gm)]
    .map(([, number = "", name]) => [name, parseInt(number, 16)]);
  assert.deepEqual(Object.fromEntries(frames), { ...FrameKind });
  const types = [...protocol.matchAll(/^\| (\d+) +\| /gm)].map(([, type]) => Number(type));
  assert.deepEqual(types, Object.values(Ext));
});

test("all pages name files and folders that are there", () => {
  const pages = readdirSync(`${ROOT}docs`).filter((name) => name.endsWith(".md"))
    .map((name) => `docs/${name}`);
  const missing = ["README.md", ".github/CONTRIBUTING.md", ...pages].flatMap((path) => {
    const text = readFileSync(ROOT + path, "utf8");
    const quoted = text.matchAll(/`((?:lib|tests|transports|examples|bench)\/[\w./-]*)`/g);
    const linked = text.matchAll(/\]\(([\w./-]+)(?:#[\w-]*)?\)/g);
    const files = [
      ...[...quoted].map(([, file = ""]) => file),
      ...[...linked].map(([, file = ""]) => posix.join(posix.dirname(path), file)),
    ];
    return files.filter((file) => !existsSync(ROOT + file)).map((file) => `${path}: ${file}`);
  });
  assert.deepEqual(missing, []);
});

test("faultsOf finds promises without tests, tests without promises, and renamed ones", () => {
  const page = "## Calls\n\n- **Order.** Kept.\n\n**Tell.** Sent.\n\n- **Ask.** Answered.\n";
  const files = new Map([["an ask is answered once", ["tests/a_test.ts"]]]);
  const tests = { Calls: { Order: ["a tell is kept"], Stream: ["answered"], Ask: ["an ask"] } };
  const faults = faultsOf(page, tests, files);
  assert.deepEqual(faults.map(({ text }) => text.split(":")[0]), [
    '"Tell" in "Calls" names no test',
    'no test is named "a tell is kept", the most similar one is "an ask is answered once"',
    'promises.json has "Stream" in "Calls", which docs/semantics.md has not',
  ]);
  assert.deepEqual(faults[1]?.renamed, { from: "a tell is kept", to: "an ask is answered once" });
});
