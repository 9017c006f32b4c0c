/**
 * Enforces the rate limit of a queue's consumer group, at bucket 0: gives workers permits, each of
 * which allows some jobs to start. `start_log.ts` has the rule.
 *
 * A permit is stored before its holder gets it, so the next owner knows of it. An owner counts on
 * its monotonic clock. Only the step from one owner to the next relies on wall clocks.
 *
 * The _book_ is the list of recent starts. It has a random id, which workers send back, so that a
 * new owner notices when an earlier book was lost.
 *
 * @module
 */

import type { ServiceHost } from "../../../actors/system/services/service_host.ts";
import { randomId } from "../../../base/platform/random.ts";
import type { PermitReply, PermitRequest } from "../job_messages.ts";
import type { Changes } from "../state/typed_rows.ts";
import type { GroupRows } from "./group_rows.ts";
import { type JobStore, writeState } from "./job_store.ts";
import { decidePermit, type StartLog, type Starts } from "./start_log.ts";

/** How far the wall clocks of two owners may differ. */
const SKEW_MS = 1_000;

/** Gives out permits. Runs within `BucketLog.use`. */
export class StartLimiter {
  readonly #store: JobStore;
  readonly #rows: GroupRows;
  readonly #host: ServiceHost;
  /** The recent starts, with times on the monotonic clock. */
  #book: StartLog | undefined = undefined;
  /** When this owner began with an empty book; cleared once an earlier book is taken as lost. */
  #emptyAt: number | undefined = undefined;

  constructor(store: JobStore, rows: GroupRows, host: ServiceHost) {
    this.#store = store;
    this.#rows = rows;
    this.#host = host;
  }

  async permit(request: PermitRequest): Promise<PermitReply> {
    const { clock } = this.#host;
    const now = clock.now();
    this.#book ??= this.#load(request, now);
    const { id, starts: before } = this.#book;
    const lost = this.#lostStarts(request, id, now);
    const [starts, reply] = decidePermit(lost ? [...before, lost] : before, request, now);
    if (starts !== before) {
      const changes: Changes = new Map();
      const stored = shifted(starts, Math.ceil(clock.wallTime() - now));
      this.#rows.starts.set(changes, "", { id, starts: stored });
      await writeState(this.#store, changes);
      this.#book = { id, starts };
    }
    return { ...reply, afterMs: Math.max(0, reply.afterMs - (clock.now() - now)), book: id };
  }

  #load({ validMs }: PermitRequest, now: number): StartLog {
    const { clock, random } = this.#host;
    const stored = this.#rows.starts.get("");
    if (stored === undefined) this.#emptyAt = now;
    // However wrong the clocks are, no stored start is later than a permit that is given now.
    const starts = shifted(stored?.starts ?? [], now - clock.wallTime() + SKEW_MS)
      .map((one) => ({ ...one, at: Math.min(one.at, now + (one.permit ? validMs + SKEW_MS : 0)) }));
    return { id: stored?.id ?? randomId(random), starts };
  }

  /**
   * Returns starts that use up one window, if the book was in memory and may be lost with a node.
   */
  #lostStarts(request: PermitRequest, id: string, now: number): Starts | undefined {
    const { group, count, perMs, validMs, book = id } = request;
    const { log, name: { queue } } = this.#store;
    const emptyAt = this.#emptyAt;
    if (emptyAt === undefined || log.volatile === undefined) return undefined;
    const hasDeath = now === emptyAt && this.#host.members().some((one) => one.status === "dead");
    if (book === id && !hasDeath) return undefined;
    this.#emptyAt = undefined;
    this.#host.logger.warn(
      "the count of a rate limit may be lost with a node, so jobs wait for one window",
      { queue, group, perMs },
    );
    return { at: emptyAt + validMs, count, perMs };
  }
}

function shifted(starts: readonly Starts[], ms: number): Starts[] {
  return starts.map(({ permit, ...one }) => ({
    ...one,
    at: one.at + ms,
    ...permit && { permit: { ...permit, from: permit.from + ms } },
  }));
}
