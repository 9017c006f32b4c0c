/** The NATS streams of all releases open whole, and their work goes on. */

import { skip, test } from "../../harness.ts";
import { NatsProcess, whyNoNats } from "../../nats/nats_server.ts";
import { readPacked } from "./fixture.ts";
import { writeStreams } from "./nats_streams.ts";
import { openBackup, openScenes, RESTORED_ON_SERVERS, VERSIONS } from "./opening.ts";
import type { Storage } from "./scene.ts";

for (const version of VERSIONS) {
  const name = `the NATS streams of ${version} open whole, and their work goes on`;
  serverTest(name, async (storage, server) => {
    const json = new TextDecoder().decode(await readPacked(version, "nats.json"));
    await writeStreams(server.address, JSON.parse(json));
    await openScenes({ version, storage, source: "storage" });
  });
}

for (const version of RESTORED_ON_SERVERS) {
  const name = `the backup of ${version} is restored whole to NATS, and its work goes on`;
  serverTest(name, (storage) => openBackup(version, storage));
}

/** Registers a test that gets a new server, which starts faster than a used one is emptied. */
function serverTest(
  name: string,
  body: (storage: Storage, server: NatsProcess) => Promise<void>,
): void {
  if (whyNoNats !== undefined) return skip(name, whyNoNats);
  test(name, async () => {
    await using server = await NatsProcess.start();
    await body({ backend: "nats", backendOptions: { servers: server.address } }, server);
  });
}
