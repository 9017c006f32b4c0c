/** Imports the package within a request, and prints which tenant a topic callback then sees. */

import { AsyncLocalStorage } from "node:async_hooks";

const tenant = new AsyncLocalStorage<string>();
const pul = await tenant.run("ann", () => import("../../../mod.ts"));
const system = await pul.actorSystem();
const reader = await system.topic.read("news");
// deno-lint-ignore no-console -- the test reads it
reader.onMessage(() => console.log(tenant.getStore() ?? "none"));
await reader.start();
await (await system.topic.write("news")).publish(1, { mode: "wait-all" });
await system.shutdown();
