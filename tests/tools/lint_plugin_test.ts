import assert from "node:assert/strict";
import { runtime, test } from "../harness.ts";
import { join } from "node:path";
import { ROOT } from "./source_file.ts";
import plugin from "./lint_plugin.ts";

// Only Deno has the linter.
const lintTest = runtime === "deno" ? test : () => {};

const findings = (code: string, path = "lib/actors/actor/file.ts") =>
  Deno.lint.runPlugin(plugin, join(ROOT, path), code).length;

lintTest("the lint rule reports each packed form", () => {
  const packed = [
    "const [a, b] = [f(), g()];",
    "[this.a, this.b] = [0, 1];",
    "let a = 1, b = 2;",
    "a = b = 0;",
    "f(a = 1);",
    "while ((a = next())) f();",
    "const g = () => (f(), 1);",
    "const g = () => void f();",
  ];
  for (const code of packed) assert.equal(findings(code), 1, code);
});

lintTest("the lint rule allows swaps, loop counters and statements that do one thing", () => {
  const plain = [
    "[a, b] = [b, a];",
    "const [first] = [...set];",
    "const [a, b] = await Promise.all([f(), g()]);",
    "for (let i = 0, j = 9; i < j; i += 1, j -= 1) f();",
    "void f();",
    "const set = (value) => a = value;",
  ];
  for (const code of plain) assert.equal(findings(code), 0, code);
});

lintTest("the lint rule reports each way to get an `any` from `Object`", () => {
  const untyped = [
    "Object(x).field;",
    "Object(x)[key]?.();",
    "const { a } = Object(x);",
    "const typed: Typed = Object(x);",
    "f(Object(x));",
    "f({ ...Object(x) });",
    "const f = () => Object(x);",
    "Object(x).kind === 1;",
    "Object(x) + 1;",
    "new Object(x).field;",
    "list.map(Object);",
    "list?.map(Object);",
    "Array.from(list, Object);",
  ];
  for (const code of untyped) assert.equal(findings(code), 1, code);
});

lintTest("the lint rule for `Object(x)` says what to use instead", () => {
  const [finding] = Deno.lint.runPlugin(plugin, join(ROOT, "lib/file.ts"), "Object(x).field;");
  assert.equal(finding?.id, "pulsing/no-hidden-any");
  assert.match(finding.message, /real type.*propertiesOf/);
});

lintTest("the lint rule allows `Object` where no `any` comes of it", () => {
  const typed = [
    "Object(x) === x;",
    "x !== Object(x);",
    "key in Object(x);",
    "!(key in Object(x));",
    "Object.keys(x);",
    "list.map(Object.freeze);",
    "x.constructor === Object;",
    "x instanceof Object;",
  ];
  for (const code of typed) assert.equal(findings(code), 0, code);
});

lintTest("the lint rules look only at the published code", () => {
  for (const code of ["a = b = 0;", "Object(x).field;"]) {
    assert.equal(findings(code, "transports/tcp.ts"), 1, code);
    assert.equal(findings(code, "tests/base/address_test.ts"), 0, code);
  }
});

lintTest("the lint rule reports a property that is not awaited", () => {
  assert.equal(findings("fc.assert(property);", "tests/some_test.ts"), 1);
  assert.equal(findings("await fc.assert(property);", "tests/some_test.ts"), 0);
});
