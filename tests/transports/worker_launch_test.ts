import { DEFAULT_LIMITS } from "../../lib/base/limits.ts";
import { CurrentActor } from "../../lib/actors/worker/current_actor.ts";
import { workerLauncher } from "../../transports/threads/worker_launch.ts";
import { eventually, test } from "../harness.ts";

const IGNORING = { onBytes() {}, onDrain() {}, onClose() {} };

// Deno's check for leaks is what fails this test.
test("a channel to a thread that has just ended closes its port", async () => {
  const launcher = workerLauncher();
  let ends = 0;
  const launch = (id: string) => {
    const thread = launcher.launch({
      workerId: id,
      currentActor: new CurrentActor().memory,
      nodeId: "0".repeat(32),
      address: undefined,
      limits: DEFAULT_LIMITS,
      isolate: "reference",
      zeroCopy: "auto",
      isVisitor: false,
      callTimeoutMs: undefined,
      storage: { directory: ".", isDefault: true },
    }, () => ends++);
    thread.connection.start(IGNORING);
    return { id, thread };
  };
  const [ended, running] = [launch("1".repeat(16)), launch("2".repeat(16))];
  ended.thread.terminate();
  await eventually(() => ends === 1);
  launcher.join(ended, running);
  launcher.join(running, ended);
  running.thread.terminate();
  await eventually(() => ends === 2);
  for (const { thread } of [ended, running]) thread.connection.abort();
});
