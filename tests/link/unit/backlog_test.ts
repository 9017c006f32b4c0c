/** The cost of the calls that wait for the credit of a link. */

import assert from "node:assert/strict";
import { Backlog, type BacklogParts } from "../../../lib/actors/link/backlog.ts";
import type { CallHead } from "../../../lib/actors/link/calls/call_head.ts";
import { TELL_BYTES, TellWindow } from "../../../lib/actors/link/calls/tell_window.ts";
import { DEFAULT_LIMITS } from "../../../lib/base/limits.ts";
import { test } from "../../harness.ts";
import { cpuMsOf } from "../../platform/cpu_time.ts";

test("Backlog: credit for one actor does not cost a look at all others that wait", () => {
  const tells = new TellWindow({ items: 1_024, bytes: 2 ** 20 }, 4 * 512 * TELL_BYTES);
  const link = { outbox: { frameBytes: 0 }, bulk: { queuedBytes: 0 } };
  const backlog = new Backlog({ ...link, tells, limits: DEFAULT_LIMITS } as BacklogParts);
  const targets = Array.from({ length: 50_000 }, (_, index) => `actor-${index}`);
  const sent: string[] = [];
  for (const target of targets) {
    const call = { target, waiting: [] } as unknown as CallHead;
    const send = () => void sent.push(target);
    backlog.add({ call, cost: TELL_BYTES }, { bytes: 1, isLarge: false, send });
  }
  const cpuMs = cpuMsOf(() => {
    for (const [index, target] of targets.entries()) {
      if (index === sent.length) backlog.pump();
      backlog.grant(target, { items: 1, bytes: TELL_BYTES });
    }
  });
  assert.deepEqual(sent, targets);
  assert.ok(cpuMs < 5_000, `${cpuMs} ms`);
});
