/** Topics in the threads of a process. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { test } from "../harness.ts";
import { Talker } from "./topic_talker.ts";

test("actors in workers and on the main thread write and read the same topic", async () => {
  await using system = await pul.actorSystem({ workers: 2, logger: pul.silentLogger });
  const talkers = [
    await Talker.spawn({ system, placement: "worker" }),
    await Talker.spawn({ system, placement: "worker" }),
    await Talker.spawn({ system }),
  ];
  for (const talker of talkers) await talker.listen("news");
  for (const [index, talker] of talkers.entries()) assert.equal(await talker.say("news", index), 3);
  for (const talker of talkers) assert.deepEqual(await talker.heard(), [0, 1, 2]);
});
