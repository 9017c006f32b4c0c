/** What an awake entity keeps of the calls that it has answered. */

import assert from "node:assert/strict";
import * as pul from "../../../mod.ts";
import { sleep, systemClock } from "../../../lib/base/platform/clock.ts";
import { test } from "../../harness.ts";
import { collect } from "./collector.ts";

test("an awake entity does not keep the arguments of its last call", async () => {
  await using system = await pul.actorSystem({ storage: "memory", logger: pul.silentLogger });
  const seen: WeakRef<object>[] = [];
  class Inbox {
    state = { count: 0 };
    read(letter: object) {
      seen.push(new WeakRef(letter));
    }
    store(letter: object) {
      this.read(letter);
      this.state.count++;
    }
    refuse(letter: object) {
      this.read(letter);
      throw new pul.PulsingBusinessError(400, "No");
    }
  }
  const Inboxes = pul.entity(Inbox, { name: "Inbox", system });
  for (const method of ["read", "store", "refuse"] as const) {
    for (let key = 0; key < 50; key++) await Inboxes.at(method + key)[method]({}).catch(() => {});
  }
  await sleep(systemClock, 0); // a WeakRef keeps its value until the turn ends
  collect();
  assert.equal(seen.length, 150);
  assert.ok(seen.filter((letter) => letter.deref() !== undefined).length < 25);
});
