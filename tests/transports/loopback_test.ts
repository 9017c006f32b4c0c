import assert from "node:assert/strict";
import { runtime, test } from "../harness.ts";
import { startScript } from "../tools/other_runtime.ts";

const SCRIPT = new URL("./loopback_script.ts", import.meta.url);

test("freePort gives no port twice, within a process or across processes and runtimes", async () => {
  await using deno = await startScript("deno", SCRIPT);
  await using bun = await startScript("bun", SCRIPT);
  await using same = await startScript(runtime, SCRIPT);
  const ports = [deno, bun, same].flatMap(({ line }) => line.split(" "));
  assert.equal(new Set(ports).size, 300);
});
