/** A node of the soak: services of its own and in a worker, and what tells about the process. */

import { joinTestCluster } from "../../../lib/testing/mod.ts";
import { Host, Service } from "./service.ts";
import { soakOptions } from "./soak_options.ts";
import { SoakTransport } from "./soak_transport.ts";

const transport = new SoakTransport();
const system = await joinTestCluster({ ...soakOptions(transport), workers: 1 });
await system.spawnClass(Host, { name: `host-of-${system.nodeId}`, args: [() => transport.cut()] });
await system.spawnClass(Service, { name: "service" });
await system.spawnClass(Service, { name: "service-in-worker", placement: "worker" });
