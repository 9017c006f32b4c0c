/** The command, in a cluster with a node that is too old for some of its questions. */

import assert from "node:assert/strict";
import { inThisProcess } from "../../cli/running_command.ts";
import { eventually, runtime } from "../../harness.ts";
import { startWithRelease, test } from "./release.ts";

const SCRIPT = new URL("./node_script.ts", import.meta.url);

// The release is on Deno, and nothing here depends on the runtime of the command.
for (const name of runtime === "deno" ? ["first", "second"] as const : []) {
  test(`a node of the ${name} release is shown as not reporting calls, not as idle`, async () => {
    await using release = await startWithRelease(SCRIPT, ["release", "{}"], name);
    const pulsing = inThisProcess({ PULSING_SEEDS: release.line });
    const calls = pulsing("calls --text --timeout 1m");
    assert.equal(await calls.code, 1);
    assert.equal(calls.stdout, "Nothing is running on the nodes that report it.\n");
    assert.ok(calls.stderr.includes(`not reported by ${release.line}`), calls.stderr);
    const [{ alert, nodes }] = await pulsing("top -n 1 --sort busy --interval 10ms --timeout 1m")
      .values();
    assert.deepEqual([/too old/.test(alert), nodes[0].state], [true, "alive"]);
    const id = `${nodes[0].nodeId.slice(0, 8)}-1`;
    assert.match(
      (await pulsing(`calls --cancel ${id} --timeout 1m`).error(1)).message,
      /needs version 0\.2\.0 .*upgrade node/,
    );
  });
}

if (runtime === "deno") {
  test("busy actors of the second release hid one that fails and one that lags", async () => {
    const script = new URL("./crowded_script.ts", import.meta.url);
    await using release = await startWithRelease(script, [], "second");
    const pulsing = inThisProcess({ PULSING_SEEDS: release.line });
    await eventually(async () => {
      const [{ troubles }] = await pulsing("status --timeout 1m").values();
      const found = troubles.map(({ title, subject }: Record<string, string>) =>
        `${title}: ${subject}`
      );
      return found.includes("Hot actor: lagging") && found.includes("Failing calls: failing");
    }, { timeoutMs: 120_000 });
  });
}
