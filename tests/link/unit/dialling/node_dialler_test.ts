/** Dials to a member whose own address is still on its way. */

import assert from "node:assert/strict";
import { DEFAULT_LIMITS as limits } from "../../../../lib/base/limits.ts";
import type { Dial, Dialler } from "../../../../lib/actors/link/dialling/dialler.ts";
import { NodeDialler } from "../../../../lib/actors/link/dialling/node_dialler.ts";
import type { Link } from "../../../../lib/actors/link/link.ts";
import { ManualClock } from "../../../../lib/testing/time/manual_clock.ts";
import { silentLogger as logger } from "../../../../lib/base/platform/logger.ts";
import { test } from "../../../harness.ts";

const [WILDCARD, LOCATED] = ["0.0.0.0:7000", "10.0.0.2:7000"];
const LINK = {} as Link; // only compared
const REFUSED = new Error("refused");

test("a call to a member without a host waits for its address or its link, for a time", async () => {
  for (const arrives of ["address", "link", "nothing"]) {
    const clock = new ManualClock();
    const start = clock.now();
    const has = (what: string) => arrives === what && clock.now() - start >= 200;
    const dial = ({ address }: Dial) =>
      address === LOCATED ? Promise.resolve(LINK) : Promise.reject(REFUSED);
    const addressOf = () => has("address") ? LOCATED : WILDCARD;
    const dialler = new NodeDialler({
      host: {
        transport: {},
        clock,
        limits,
        logger,
        addressOf,
        standing: () => "member",
        onDialFailed() {},
      },
      dialler: { dial } as Dialler, // nothing else is used
      signal: new AbortController().signal,
      linkTo: () => has("link") ? LINK : undefined,
      dialAddress: (address) => dial({ address }),
    });
    let outcome: unknown;
    Promise.resolve(dialler.open("0".repeat(32), WILDCARD)).catch((error) => error).then((one) =>
      outcome = one
    );
    await clock.advance(arrives === "nothing" ? limits.dialTimeoutMs + 100 : 300);
    assert.equal(outcome, arrives === "nothing" ? REFUSED : LINK, arrives);
  }
});
