/** A test that must fail, since its supervised actor leaves a rejection unhandled. */

import * as pul from "../../mod.ts";
import { test } from "../harness.ts";

const Mailer = pul.remote(
  class Mailer {
    send() {
      void Promise.reject(new Error("the audit log is down"));
    }
  },
  { restartPolicy: "on-failure" },
);

test("sends", async () => {
  await using system = await pul.actorSystem({ logger: pul.silentLogger });
  await (await Mailer.spawn({ system })).send();
  await new Promise((resolve) => setTimeout(resolve));
});
