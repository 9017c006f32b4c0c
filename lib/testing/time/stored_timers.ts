/** `StoredTimers`: lets long times pass by jumping from one stored timer to the next. */

import { checkSpan, type ManualClock } from "./manual_clock.ts";

/** Time passes as usual this close to a timer. A workflow with a running step is never further. */
const NEAR_MS = 4_100;
/** A timer that is this late waits for something else than time, such as a node. */
const OVERDUE_MS = 60_000;

/** When the entities of a cluster, and so its workflows, have their next timers. */
export class StoredTimers {
  readonly #dueAt = new Map<string, number>();
  readonly #clock: ManualClock;

  constructor(clock: ManualClock) {
    this.#clock = clock;
  }

  /** `Infinity` if there is none. */
  get next(): number {
    const late = this.#clock.wallTime() - OVERDUE_MS;
    return this.#dueAt.values().reduce(
      (next, at) => at > late ? Math.min(next, at) : next,
      Infinity,
    );
  }

  note(entity: string, dueAt: number | undefined): void {
    if (dueAt === undefined) this.#dueAt.delete(entity);
    else this.#dueAt.set(entity, dueAt);
  }

  /** See `TestCluster.skip`. */
  async skip(ms: number, advance: (ms: number) => Promise<void>): Promise<void> {
    checkSpan(ms);
    const clock = this.#clock;
    const until = clock.wallTime() + ms;
    for (let leftMs = ms; leftMs >= 0.001; leftMs = until - clock.wallTime()) {
      await advance(Math.min(leftMs, NEAR_MS / 2));
      const freeMs = Math.min(until, this.next) - clock.wallTime();
      if (freeMs > NEAR_MS) clock.jump(freeMs - NEAR_MS / 2);
    }
  }
}
