/** What cannot be sent is refused with its place in the message, and with what to send instead. */

import assert from "node:assert/strict";
import { isPulsingError } from "../../../lib/base/errors.ts";
import { encodeValue } from "../../../lib/actors/wire/codec.ts";
import { test } from "../../harness.ts";

const REFUSED: readonly (readonly [what: string, value: unknown, advice: RegExp])[] = [
  ["a function", () => 1, /send data, or an actor's reference instead/],
  ["a symbol", Symbol("a"), /send data/],
  ["a promise", Promise.resolve(1), /await it first/],
  ["a URL", new URL("https://example.org"), /send its href/],
  ["search parameters", new URLSearchParams("a=1"), /String\(params\)/],
  ["headers", new Headers(), /\[\.\.\.headers\]/],
  ["a request", new Request("https://example.org"), /its url, its method/],
  ["a response", new Response("a"), /its status.*its body/],
  ["a blob", new Blob(["a"]), /stream\(\)/],
  ["a form", new FormData(), /\[\.\.\.form\]/],
  ["a signal", new AbortController().signal, /\$with\(\{ signal \}\)/],
  ["a writable stream", new WritableStream(), /ReadableStream/],
  ["a weak map", new WeakMap(), /send a Map/],
  ["a weak reference", new WeakRef({}), /what it refers to/],
  ["a boxed number", Object(1), /valueOf/],
  ["a boxed bigint", Object(1n), /valueOf/],
  ["shared memory", new SharedArrayBuffer(8), /typed array/],
  ["an iterator", new Map().values(), /\[\.\.\.iterator\]/],
  ["an object with private fields only", new (class Secret {})(), /the data in it/],
  ["a list with a named property", Object.assign([1], { total: 9 }), /"total".*an object that has/],
  [
    "a list of a user's class",
    new (class Page extends Array {
      next = 2;
    })(),
    /"next"/,
  ],
  ["a key that is none", JSON.parse('{"__proto__": 1}'), /rename it/],
  ["a detached buffer", detached(), /already been transferred/],
  ["a proxy object of a Date", new Proxy(new Date(0), {}), /see the cause/],
  ["a revoked proxy object", revoked(), /see the cause/],
  ["an object whose getter throws", thrower(), /see the cause/],
];

for (const [what, value, advice] of REFUSED) {
  test(`encodeValue refuses ${what}, names its place and says what to do`, () => {
    assert.throws(() => encodeValue({ order: [0, value] }), (error) => {
      assert.ok(isPulsingError(error, "not-encodable"), String(error));
      assert.match(error.message, /^Cannot encode the message: it holds .* at value\.order\[1\], /);
      assert.match(error.message, advice);
      return true;
    });
  });
}

function detached(): ArrayBuffer {
  const buffer = new ArrayBuffer(8);
  buffer.transfer();
  return buffer;
}

function revoked(): object {
  const { proxy, revoke } = Proxy.revocable({}, {});
  revoke();
  return proxy;
}

function thrower(): object {
  return {
    get total(): number {
      throw new RangeError("not yet");
    },
  };
}
