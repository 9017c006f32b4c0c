import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { execFileSync } from "node:child_process";
import { runtimeCommand } from "../../../lib/testing/processes/child_process.ts";
import { isNodeBuffer } from "../../../lib/base/platform/node_buffer.ts";
import { sourceTest, test } from "../../harness.ts";

test("isNodeBuffer tells a Buffer from other arrays and their subclasses", () => {
  const others = [new Uint8Array(1), new Float32Array(1), new class extends Uint8Array {}(1)];
  assert.deepEqual([Buffer.alloc(1), ...others].map(isNodeBuffer), [true, false, false, false]);
});

for (const name of ["isNodeBuffer", "toNodeBuffer"]) {
  sourceTest(`the first call of ${name} runs no pending microtasks on Deno`, async () => {
    const url = new URL("../../../lib/base/platform/node_buffer.ts", import.meta.url);
    const script = `import { ${name} } from "${url}";
      import { randomBytes } from "node:crypto";
      const bytes = randomBytes(1);
      setTimeout(() => {
        queueMicrotask(() => console.log("microtask"));
        ${name}(bytes);
        console.log("returned");
      });`;
    const { command } = await runtimeCommand("deno");
    const output = execFileSync(command, ["eval", "--no-config", script], { encoding: "utf8" });
    assert.equal(output, "returned\nmicrotask\n");
  });
}
