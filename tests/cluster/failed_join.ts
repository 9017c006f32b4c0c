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
  const usual = { addr: "127.0.0.1:0", logger: pul.silentLogger };
  let said = "";
  for (const joinTimeoutMs of [200, 2_000, 20_000]) {
    const error = await pul.actorSystem({ ...usual, ...options, joinTimeoutMs })
      .then((system) => system.shutdown(), (thrown: unknown) => thrown);
    assert.ok(pul.isPulsingError(error, "join-failed"), `${error ?? "it has joined"}`);
    said = error.message;
    if (message.test(said)) break;
  }
  assert.match(said, message);
}
