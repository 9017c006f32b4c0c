/**
 * Detects that this host cannot reach its storage although other hosts can.
 *
 * If no host can, each keeps its keys: moving them would help nobody.
 *
 * @module
 */

import { endsWithin, sleep } from "../../world/clock.ts";
import { keyText } from "../key.ts";
import type { EntityStorage } from "../storage/entity_storage.ts";
import type { KnownHosts } from "./known_hosts.ts";

/** The key that is read as a test. It does not matter whether it exists. */
const PROBED_KEY = "";
/** How long one test takes. */
const PROBE_MS = 1_500;
/** How many tests must agree. After a common outage, some nodes are back sooner than others. */
const PROBES = 3;

/** Whether the storage keeps failing here while it answers another owner. Never rejects. */
export async function isAloneInOutage(
  storage: EntityStorage,
  owners: KnownHosts,
  signal: AbortSignal,
): Promise<boolean> {
  const { clock, nodeId } = owners.services;
  const options = { timeoutMs: PROBE_MS, signal };
  let hasAnswered = false;
  const probeHere = async () => {
    await storage.load(keyText(PROBED_KEY));
    hasAnswered = true;
  };
  for (let probes = 0; probes < PROBES; probes++) {
    const others = owners.current.filter((host) => host.nodeId !== nodeId);
    if (others.length === 0) return false;
    try {
      const here = probeHere().catch(() => sleep(clock, PROBE_MS, signal)).catch(() => {});
      const there = others.map(({ target }) =>
        target.ask("inspect", [PROBED_KEY, "here"], options)
      );
      await Promise.all([Promise.any(there), endsWithin(clock, here, PROBE_MS)]);
    } catch {
      return false;
    }
    if (hasAnswered || signal.aborted) return false;
  }
  return true;
}
