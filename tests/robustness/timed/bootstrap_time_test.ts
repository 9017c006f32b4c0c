/** How long a process that Ray or torchrun has started takes to be ready. */

import assert from "node:assert/strict";
import {
  ChildProcess,
  type Runtime,
  runtimeCommand,
} from "../../../lib/testing/processes/child_process.ts";
import { FakeGcs } from "../../bootstrap/fake_gcs.ts";
import { mixedTest } from "../../harness.ts";
import { FakeTcpStore } from "../../bootstrap/fake_tcp_store.ts";
import { startRank } from "../../e2e/interop/rank_process.ts";

const SCRIPT = new URL("../../e2e/interop/ray_node_script.ts", import.meta.url);
const RUNTIMES: readonly Runtime[] = ["deno", "bun"];

for (const runtime of RUNTIMES) {
  mixedTest(
    `on ${runtime} a rank is ready within 1.5 s of its process, rank 0 and others`,
    async () => {
      for (const rank of [0, 1]) {
        const times: number[] = [];
        // The machine may be busy with other things for one of them, and not for all.
        while (times.length < 5 && !times.some((ms) => ms <= 1_500)) {
          await using store = await FakeTcpStore.start(); // without the records of killed ranks
          await using first = await startRank(0, runtime, { worldSize: 2, port: store.port });
          const started = rank === 0
            ? first
            : (await first.says("ready"),
              await startRank(1, runtime, { worldSize: 2, port: store.port }));
          await using measured = started;
          await measured.says("ready");
          times.push(measured.readyMs ?? Infinity);
        }
        assert.ok(times.some((ms) => ms <= 1_500), `rank ${rank}: ${times.join(" ms, ")} ms`);
      }
    },
  );
}

for (const name of RUNTIMES) {
  mixedTest(`on ${name} a node inside Ray is ready within 1.5 s of its process`, async () => {
    await using head = await FakeGcs.start();
    const times: number[] = [];
    // The machine may be busy with other things for one of them, and not for all.
    while (times.length < 5 && !times.some((ms) => ms <= 1_500)) {
      times.push(await readyMs(name, head));
    }
    assert.ok(times.some((ms) => ms <= 1_500), `${times.join(" ms, ")} ms`);
  });
}

/** How long a process takes until it is the first node. */
async function readyMs(name: Runtime, head: FakeGcs): Promise<number> {
  await head.change({ keys: {} });
  const line = Promise.withResolvers<string>();
  const env = { RAY_ADDRESS: head.address, STARTED_AT: String(Date.now()) };
  const command = await runtimeCommand(name);
  const onLine = (text: string, stream: string) => {
    if (stream === "stdout") line.resolve(text);
  };
  await using child = new ChildProcess({ command, script: SCRIPT, args: ["2"], env, onLine });
  void child.ended.then((how) => line.reject(new Error(`the node ended ${how}`)));
  return JSON.parse(await line.promise).readyMs;
}
