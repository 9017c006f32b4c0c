/** A process of the check: owns buckets of the queue, and writes and reads it. */

import process from "node:process";
import { systemClock } from "../../../lib/base/platform/clock.ts";
import { systemRandom } from "../../../lib/base/platform/random.ts";
import { joinTestCluster } from "../../../lib/testing/mod.ts";
import { SoakTransport } from "../../robustness/soak/soak_transport.ts";
import { closeFiles } from "./file_closing.ts";
import { Journal } from "./journal.ts";
import { nodeOptions, type NodeSettings } from "./node_settings.ts";
import { hostName, QueueHost } from "./queue_host.ts";
import type { UserParts } from "./queue_users.ts";

const { folder, beganAt, queue, storage } = JSON.parse(process.argv[2] ?? "") as NodeSettings;
const transport = new SoakTransport();
const system = await joinTestCluster(nodeOptions(transport, storage));
const name = system.nodeId.slice(0, 8);
const journal = new Journal(folder, name);
const parts: UserParts = {
  ...{ name, system, queue, clock: systemClock, random: systemRandom },
  note: (event) => journal.add({ ...event, atMs: systemClock.wallTime() - beganAt }),
};
if (queue.closesFiles) void closeFiles(system, parts);
await system.spawnClass(QueueHost, { name: hostName(system.nodeId), args: [transport, parts] });
