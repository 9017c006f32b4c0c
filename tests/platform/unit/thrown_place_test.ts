/** The place of an error is the line of the user that threw it, on both runtimes. */

import assert from "node:assert/strict";
import {
  asActorError,
  PulsingBusinessError,
  PulsingRuntimeError,
  PulsingTimeoutError,
} from "../../../lib/base/errors.ts";
import { resolveLimits } from "../../../lib/base/limits.ts";
import { ownFolders, placeOf } from "../../../lib/base/platform/thrown_place.ts";
import { test } from "../../harness.ts";

const HERE = /thrown_place_test\.ts:\d+:\d+\)?$/;

/** What a function throws. */
function thrownBy(run: () => unknown): Error {
  try {
    run();
  } catch (error) {
    if (error instanceof Error) return error;
  }
  return assert.fail("nothing was thrown");
}

test("placeOf finds the line that threw", () => {
  const thrown = new TypeError("bad");
  assert.match(`${placeOf(thrown)}`, HERE);
  assert.match(`${placeOf(asActorError(thrown))}`, HERE);
  assert.match(`${placeOf(new PulsingBusinessError(1, "no"))}`, HERE);
});

test("placeOf skips the frames of the runtime and of this package", () => {
  assert.match(`${placeOf(thrownBy(() => JSON.parse("{")))}`, HERE);
  assert.match(`${placeOf(thrownBy(() => resolveLimits({ maxDepth: -1 })))}`, HERE);
});

test("placeOf is undefined where no code of the user threw", () => {
  const timeout = new PulsingTimeoutError("ask", 5);
  timeout.stack = "Error: late\n    at Link.ask (file:///node_modules/x.ts)";
  const bare = new Error("a");
  bare.stack = "Error: a";
  for (const error of [new PulsingRuntimeError("Cannot go"), timeout, bare]) {
    assert.equal(placeOf(error), undefined);
  }
});

test("placeOf skips the frames of this package in a folder with a space", () => {
  const spellings = [
    ["file:///my%20r%C3%A9po/", "file:///my%20r%C3%A9po/lib/limits.ts"],
    ["file:///my%20r%C3%A9po/", "/my répo/transports/tcp.ts"],
    ["file:///a%23b/", "/a#b/lib/limits.ts"],
    ["file:///C:/my%20app/", "file:///C:/my%20app/lib/limits.ts"],
    ["file:///C:/my%20app/", "C:\\my app\\lib\\limits.ts"],
  ];
  for (const [root, file] of spellings) {
    const error = new TypeError("bad");
    error.stack = `TypeError: bad\n    at check (${file}:1:2)\n    at /app/main.ts:3:4`;
    assert.equal(
      placeOf(error, ownFolders(`${root}lib/base/platform/a.ts`)),
      "/app/main.ts:3:4",
      file,
    );
  }
});

test("placeOf prefers the user's frame to those of libraries, wherever they are installed", () => {
  const files = [
    "file:///app/node_modules/sdk/a.js",
    "C:\\app\\node_modules\\sdk\\a.js",
    "file:///home/ann/.cache/deno/npm/example.com/sdk/1.0.0/a.js",
    "/home/ann/.bun/install/cache/sdk@1.0.0/a.js",
    "https://example.com/sdk/a.ts",
    "/usr/lib64/python3.11/json/decoder.py",
    "/usr/lib/python3/dist-packages/sdk/a.py",
    "/app/.venv/lib/python3.13t/site-packages/sdk/a.py",
  ];
  for (const file of files) {
    const error = new Error("bad");
    error.stack = `Error: bad\n    at ${file}:1:2`;
    assert.equal(placeOf(error), `${file}:1:2`);
    error.stack += "\n    at /app/main.ts:3:4";
    assert.equal(placeOf(error), "/app/main.ts:3:4", file);
  }
});

test("placeOf ignores a stack that the message quotes", () => {
  assert.match(`${placeOf(new Error("the server said:\n    at /server/main.js:1:2"))}`, HERE);
});
