/** The tables of a release open whole, and its nodes share them with today's. */

import { backendTests, SERVER_CHECKS } from "../compatibility/released/durable/backend_tests.ts";
import { shareApp } from "../compatibility/released/durable/app_upgrades.ts";
import { sharePools } from "../compatibility/released/pool_sharing.ts";
import { releasesSince, test } from "../compatibility/released/release.ts";
import { isLong } from "../tools/test_length.ts";
import { storageAt } from "./nodes.ts";
import { PostgresProcess, whyNoPostgres } from "./server.ts";

backendTests("postgres", SERVER_CHECKS, async (stack) => {
  const server = stack.use(await PostgresProcess.start());
  return { backend: "postgres", backendOptions: { url: server.url } };
}, whyNoPostgres);

for (const release of releasesSince("0.5.0")) {
  const orders = [[release, "today"], ["today", release]] as const;
  for (const [from, to] of isLong ? orders : orders.slice(0, 1)) {
    test(`${to} joins ${from} with addr: "storage", and shares its app and holds`, async () => {
      await using server = await PostgresProcess.start();
      await shareApp(from, to, storageAt(server.url), "storage");
    }, whyNoPostgres);

    if (!isLong) continue;
    test(`${to} joins ${from} with addr: "storage", and shares its pools`, async () => {
      await using server = await PostgresProcess.start();
      await sharePools(from, to, { addr: "storage", storage: server.url, worker: false });
    }, whyNoPostgres);
  }
}
