import assert from "node:assert/strict";
import { runtime, test } from "../harness.ts";
import { join } from "node:path";
import { ROOT } from "./source_file.ts";
import plugin from "./lint_plugin.ts";

// Only Deno has the linter.
const lintTest = runtime === "deno" ? test : () => {};

const findings = (code: string, path = "lib/actor/file.ts") =>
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

lintTest("the lint rule looks only at the published code", () => {
  assert.equal(findings("a = b = 0;", "transports/tcp.ts"), 1);
  assert.equal(findings("a = b = 0;", "tests/lib/address_test.ts"), 0);
});
