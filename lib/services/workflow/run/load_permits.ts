/**
 * Bounds how many runs of a workflow a node loads and replays at once. A call that has to load a
 * run first waits for a _permit_, as with a semaphore.
 *
 * A call that resumes a run ends before the replay does. So without permits, timers and callers
 * would load runs faster than the storage and the limiter of `concurrency` can process them, and
 * the loaded runs would pile up in memory.
 *
 * @module
 */

import { outsideCalls } from "../../../actors/actor/current_call.ts";
import type { ServiceHost } from "../../../actors/system/services/service_host.ts";
import type { Clock, Timer } from "../../../base/platform/clock.ts";

/**
 * How many permits one workflow has for each reason. Further calls wait in their order, at most one
 * for each run.
 *
 * A child stays in memory until its parent has received its report, so parents must load faster
 * than children.
 */
export const PERMITS = { "usual": 128, "child-end": 512 } as const;
/**
 * A permit ends after this long, so runs that wait as suspects or for a lost limiter block nobody.
 */
const PERMIT_MS = 5_000;

/**
 * Why a run is loaded: to record that children have ended, or for any other call. Each reason has
 * its own permits and its own queue.
 */
export type LoadReason = keyof typeof PERMITS;

/** Gives a permit back. A second call is harmless. */
export type ReturnPermit = () => void;

/**
 * The permits of all workflows of a node. Workflows share no permits, since each workflow may have
 * its own storage.
 */
export class LoadPermits {
  readonly #clock: Clock;
  readonly #lines = new Map<string, { held: Set<unknown>; waiting: Set<() => void> }>();

  constructor({ clock }: ServiceHost) {
    this.#clock = clock;
  }

  /**
   * Calls back when a run may be loaded, perhaps at once.
   *
   * @returns A function that gives up the permit, or the place in line.
   */
  request(workflow: string, reason: LoadReason, onPermit: () => void): ReturnPermit {
    const name = `${workflow} ${reason}`;
    const line = this.#lines.get(name) ?? { held: new Set(), waiting: new Set() };
    this.#lines.set(name, line);
    let timer: Timer | undefined;
    const admit = () => {
      line.waiting.delete(admit);
      line.held.add(admit);
      timer = outsideCalls(() => this.#clock.setTimer(giveBack, PERMIT_MS));
      onPermit();
    };
    const giveBack = () => {
      timer?.cancel();
      line.waiting.delete(admit);
      if (line.held.delete(admit)) line.waiting.values().next().value?.();
    };
    if (line.held.size < PERMITS[reason]) admit();
    else line.waiting.add(admit);
    return giveBack;
  }
}
