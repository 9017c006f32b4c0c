/** The release opens the queues that were stored by today's code, and the other way round. */

import type { QueueStorageOptions } from "../../mod.ts";
import { NatsProcess, whyNoNats } from "../nats/nats_server.ts";
import { temporaryFolder } from "../temporary_folder.ts";
import { startWithRelease, test } from "./release.ts";
import { takeTurn } from "./stored_queue.ts";

const SCRIPT = new URL("./queue_script.ts", import.meta.url);

/** Both use a queue in turn. */
async function share(storage: QueueStorageOptions): Promise<void> {
  const release = async (turn: number) => {
    await using _done = await startWithRelease(SCRIPT, [JSON.stringify(storage), `${turn}`]);
  };
  await release(0);
  await takeTurn(storage, 1);
  await release(2);
  await takeTurn(storage, 3);
}

test("today and the release read, commit and extend each other's queues in files", async () => {
  await using folder = await temporaryFolder();
  await share({ backend: "sqlite", storagePath: folder.path });
});

test(
  "today and the release read, commit and extend each other's queues on a NATS server",
  async () => {
    await using server = await NatsProcess.start();
    await share({ backend: "nats", backendOptions: { servers: server.address } });
  },
  whyNoNats,
);
