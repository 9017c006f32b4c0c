/** Runs on a NATS server: they are found by a scan, and their values fit into its messages. */

import { skip, test } from "../harness.ts";
import { checkFinding, checkValues } from "../workflow/finding_rules.ts";
import { NatsProcess, whyNoNats } from "./nats_server.ts";

const NAME =
  "nats: runs are found by a scan, and their values may be as large as the server allows";

if (whyNoNats) skip(NAME, whyNoNats);
else {
  test(NAME, async () => {
    await using usual = await NatsProcess.start();
    await using large = await NatsProcess.start(["-js"], "max_payload: 4MB");
    const storageAt = ({ address: servers }: NatsProcess) =>
      ({ backend: "nats", backendOptions: { servers } }) as const;
    await checkFinding(storageAt(usual));
    await checkValues(storageAt(usual), 1_000_000, 1_048_576);
    await checkValues(storageAt(large), 4_000_000, 4 * 1_048_576);
  });
}
