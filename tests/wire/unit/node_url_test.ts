/** The URLs of nodes behind proxies. */

import assert from "node:assert/strict";
import { upgradeUrlOf } from "../../../lib/actors/wire/node_url.ts";
import { resolveOptions } from "../../../lib/actors/system/options/init_option_checks.ts";
import { variableOptions } from "../../../lib/actors/system/options/environment_options.ts";
import { test } from "../../harness.ts";

test("the URL of a node is requested as it is, and /pulsing if it has no path", () => {
  assert.equal(upgradeUrlOf("wss://example.com/a/b"), "wss://example.com/a/b");
  assert.equal(upgradeUrlOf("wss://example.com"), "wss://example.com/pulsing");
  assert.equal(upgradeUrlOf("ws://[::1]:8080/"), "ws://[::1]:8080/pulsing");
  assert.equal(upgradeUrlOf("example.com:7000"), "ws://example.com:7000/pulsing");
});

test("a malformed URL is refused with the name of its option, and without its secrets", () => {
  const paths = [
    "",
    "/a",
    "a b",
    "a:0",
    "a:99999",
    "me:secret@a",
    "a?secret",
    "a#b",
    "a".repeat(251),
  ];
  for (const url of paths.map((rest) => `wss://${rest}`)) {
    const names = (name: string) => (error: unknown) =>
      error instanceof TypeError && error.message.includes(name) && !/secret/.test(error.message);
    for (const [name, value] of Object.entries({ seeds: [url], advertise: url, headAddr: url })) {
      assert.throws(() => resolveOptions({ addr: ":0", [name]: value }), names(name), url);
    }
    const name = "PULSING_ADVERTISE";
    assert.throws(() => variableOptions(new Map([[name, url]])), names(name), url);
  }
  assert.throws(() => resolveOptions({ addr: "wss://example.com" }), /host:port/);
});

test("an https URL as a seed is refused with a hint at wss", () => {
  const url = "https://example.com/a";
  assert.throws(() => resolveOptions({ addr: ":0", seeds: [url] }), /"wss:/);
  assert.throws(() => variableOptions(new Map([["PULSING_SEEDS", url]])), /"wss:/);
});
