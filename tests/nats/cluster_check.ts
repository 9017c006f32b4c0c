/**
 * Queues and entities on three NATS servers that are killed, frozen, restarted and full.
 *
 * Only the long form has the scenarios with an election. `PULSING_TEST_NATS` names another
 * `nats-server` than the installed one.
 *
 * On NATS 2.9.10 the long form can fail because a replica does not rejoin.
 *
 * @module
 */

import { group } from "../tools/check_groups.ts";
import { isLong } from "../tools/test_length.ts";
import { Buckets, SLOW_DIAL } from "./buckets.ts";
import { NatsCluster } from "./nats_cluster.ts";
import { whyNoNats } from "./nats_server.ts";
import { SCENARIOS, SHORT_SCENARIOS } from "./scenarios.ts";

const check = group({ name: "three NATS servers", whyNot: whyNoNats });

for (const [name, scenario] of Object.entries(isLong ? SCENARIOS : SHORT_SCENARIOS)) {
  check(name, async () => {
    // New servers each time, so that no scenario waits for the streams of an earlier one.
    await using cluster = await NatsCluster.start();
    const version = /Version:\s+(\S+)/.exec(cluster.servers[0]!.log)?.[1];
    await using buckets = new Buckets({ ...cluster.backendOptions, ...(!isLong && SLOW_DIAL) });
    try {
      return `NATS ${version}: ${await scenario(cluster, buckets, name)}`;
    } catch (cause) {
      const logs = cluster.servers.map(({ log }) => log.slice(-2_000));
      throw new Error([cause, `NATS ${version} has logged:`, ...logs].join("\n"), { cause });
    }
  });
}
