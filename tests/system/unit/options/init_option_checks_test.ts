/** Options that cannot work are refused before the system opens anything. */

import assert from "node:assert/strict";
import type { InitOptions } from "../../../../lib/actors/system/options/init_options.ts";
import { resolveOptions } from "../../../../lib/actors/system/options/init_option_checks.ts";
import { test } from "../../../harness.ts";

const addr = "a:1";

test("an option of a wrong type is a TypeError that names it", () => {
  const wrong = {
    addr: 7,
    seeds: "b:1",
    headAddr: ["b:1"],
    advertise: { host: "b" },
    joinTimeoutMs: "5",
    limits: 5,
    gossip: null,
    sendStacks: "yes",
  };
  for (const [name, value] of Object.entries(wrong)) {
    const options = { addr, [name]: value } as unknown as InitOptions; // a user's mistake
    assert.throws(() => resolveOptions(options), (error) => {
      return error instanceof TypeError && error.message.includes(name);
    }, name);
  }
  assert.throws(
    () => resolveOptions({ addr, seeds: [5] as unknown as string[] }),
    /"seeds" to "5"/,
  );
});

// Without the check, a join would try for ten seconds to reach a port that cannot be reached.
test("seeds, headAddr and advertise refuse port 0, which cannot be dialled", () => {
  for (const options of [{ seeds: ["b:0"] }, { headAddr: "b:0" }, { advertise: "b:0" }]) {
    assert.throws(() => resolveOptions({ addr, ...options }), /^TypeError: .*listens on port 0$/);
  }
  assert.equal(resolveOptions({ addr: "a:0" }).addr, "a:0");
});

test("a follower that is its own head is refused at once", () => {
  for (const options of [{ headAddr: addr }, { headAddr: "b:1", advertise: "b:1" }]) {
    assert.throws(() => resolveOptions({ addr, ...options }), /^TypeError: .* this node itself/);
  }
});

test("an address without a host listens on all interfaces, and is refused where it is dialled", () => {
  for (const short of [":7000", "7000"]) {
    assert.equal(resolveOptions({ addr: short }).addr, "0.0.0.0:7000");
    for (const options of [{ seeds: [short] }, { advertise: short }, { headAddr: short }]) {
      assert.throws(
        () => resolveOptions({ addr, ...options }),
        /^TypeError: .* expected "host:port"/,
      );
    }
  }
  for (const wrong of ["", ":", "70000", "7000:", "::7000"]) {
    assert.throws(() => resolveOptions({ addr: wrong }), TypeError, wrong);
  }
});
