/** The release opens the queues that were stored by today's code, and the other way round. */

import { NatsProcess, whyNoNats } from "../../nats/nats_server.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import { test } from "./release.ts";
import { shareQueue } from "./queue_sharing.ts";

test("today and the release read, commit and extend each other's queues in files", async () => {
  await using folder = await temporaryFolder();
  await shareQueue("first", { backend: "sqlite", storagePath: folder.path });
});

test(
  "today and the release read, commit and extend each other's queues on a NATS server",
  async () => {
    await using server = await NatsProcess.start();
    await shareQueue("first", { backend: "nats", backendOptions: { servers: server.address } });
  },
  whyNoNats,
);
