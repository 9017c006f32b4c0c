/** Joins over real sockets that must fail for a reason that a seed gives. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";

/**
 * Checks that a node cannot join, and says why.
 *
 * A join fails only when its time is over, so that time is short at first. If a busy machine lets it
 * pass before the seed has answered, the join is tried again with more.
 */
export async function assertJoinFails(options: pul.InitOptions, message: RegExp): Promise<void> {
  let said = "";
  for (const joinTimeoutMs of [200, 2_000, 20_000]) {
    const joining = pul.actorSystem({ addr: "127.0.0.1:0", ...options, joinTimeoutMs });
    await assert.rejects(joining, (error) => {
      assert.ok(pul.isPulsingError(error, "join-failed"), String(error));
      said = error.message;
      return true;
    });
    if (message.test(said) || !said.includes("did not answer in time")) break;
  }
  assert.match(said, message);
}
