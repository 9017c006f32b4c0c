/** Load on the runs of a few keys: starts, also at once and repeated, and what operators do. */

import type * as pul from "../../../../mod.ts";
import { type Call, Callers, IN_BACKOFF } from "../../../entity/check/callers.ts";
import { isOpen } from "../team_rules.ts";
import type { Referee, WatchedRun } from "./referee.ts";
import { type Detour, DETOURS, type SyncArgs, Syncs } from "./sync.ts";

const METHODS = [
  ...["start", "start", "start", "start", "startTwice", "startInTurn", "startAfterResult"],
  ...["repeat", "send", "status", "retry", "retry", "disturb"],
];

/** A key with so many runs that have not ended gets no new ones, so that backlogs stay short. */
const MAX_OPEN = 4;

export abstract class SyncCallers extends Callers<string, true> {
  abstract readonly referee: Referee;
  /** The stored keys whose last write has a timer. */
  abstract readonly timers: ReadonlySet<string>;
  readonly #detours = new Map<WatchedRun, Detour>();
  /** The runs whose starts are on their way, once for each call. */
  readonly #starting: WatchedRun[] = [];
  /** The keys on which a run was started after all others had ended. */
  readonly #probed = new Set<string>();

  override start(system: pul.ActorSystem, clock: pul.Clock, maxPauseMs: number): void {
    super.start(system, clock, 2 * maxPauseMs);
  }

  /** One more call, since an outage may have lasted for as long as this light load. */
  override async stop(system: pul.ActorSystem): Promise<void> {
    await super.stop(system);
    await this.call(system, -1, this.draws.pick(this.keys), "start");
  }

  draw(): string {
    return this.draws.pick(METHODS);
  }

  async send({ key, method }: Call<string, true>, system: pul.ActorSystem): Promise<true> {
    const runs = this.referee.runsOf(key).filter(({ parent }) => parent === undefined);
    const open = runs.filter(({ state }) => isOpen(state));
    if (method.startsWith("start")) {
      const starting = this.#starting.filter((run) => run.key === key);
      if (new Set([...open, ...starting]).size < MAX_OPEN) await this.#add(key, method, system);
      return true;
    }
    const failed = runs.filter(({ state }) => state === "failed");
    const some = method === "retry" ? failed : method === "repeat" ? runs.slice(-MAX_OPEN) : open;
    if (some.length > 0) await this.#change(this.draws.pick(some), method, system);
    return true;
  }

  /** Calls no run that must go on by itself, since that would make up for a lost message. */
  async violations(system: pul.ActorSystem): Promise<string[]> {
    const { referee } = this;
    if (referee.broken.length > 0) return [...referee.broken];
    if (referee.mode === "replace") await this.#replaceStuck(system);
    if (referee.open.length === 0) await this.#probe(system);
    const unfinished = [
      ...referee.open.map(({ id, state }) => `every run ends: ${id} is ${state}`),
      ...this.keys.filter((key) => !this.#probed.has(key)).map((key) => `${key} takes a start`),
      ...Array.from(this.timers, (key) => `no key is held: ${key} still has a timer`),
    ];
    return unfinished.length > 0
      ? unfinished.map((one) => `${one} ${IN_BACKOFF}`)
      : referee.verdict();
  }

  /**
   * Starts a run for each key whose only open run is stuck. If others wait for the key, one of them
   * has to have cancelled the stuck run, unless they are all retried.
   */
  async #replaceStuck(system: pul.ActorSystem): Promise<void> {
    const byKey = Map.groupBy(this.referee.open, ({ key }) => key);
    await Promise.allSettled(Array.from(byKey, async ([key, open]) => {
      const isBlocked = open.some(({ isStuck, isCancelled }) => isStuck && !isCancelled);
      if (!isBlocked || open.some(({ isStuck, isRetried }) => !isStuck && !isRetried)) return;
      await this.#start(this.#create(key, "none"), system);
    }));
  }

  /** A last run of each key shows that the key is free. */
  async #probe(system: pul.ActorSystem): Promise<void> {
    const keys = this.keys.filter((key) => !this.#probed.has(key));
    await Promise.allSettled(keys.map(async (key) => {
      await this.#start(this.#create(key, "none"), system);
      this.#probed.add(key);
    }));
  }

  async #add(key: string, method: string, system: pul.ActorSystem): Promise<void> {
    const stuck = this.referee.mode === "replace" ? ["stuck", "stuck"] as const : [];
    const run = this.#create(key, this.draws.pick([...DETOURS, ...stuck]));
    const length = method === "startTwice" ? 2 : 1;
    await Promise.all(Array.from({ length }, () => this.#start(run, system)));
    if (method === "startAfterResult") await this.#at(run, system).result();
    else if (method !== "startInTurn") return;
    await this.#start(this.#create(key, "none"), system);
  }

  async #change(run: WatchedRun, method: string, system: pul.ActorSystem): Promise<void> {
    const handle = this.#at(run, system);
    if (method === "send") return await handle.send("go");
    if (method === "status") return await handle.status().then(this.referee.onStatus(run));
    if (method === "retry") {
      // Only force makes a child queue again that has lost its key.
      const force = this.referee.isReplacing && this.draws.pick([true, false]);
      return await handle.retry({ force });
    }
    if (method === "repeat") return run.isWithdrawn ? undefined : await this.#start(run, system);
    run.isDisturbed = true;
    const way = this.draws.pick(["cancel", "cancel", "force", "delete"]);
    // A start that arrives after the delete would make a second run with this id.
    const mayDelete = way === "delete" && !this.#starting.includes(run);
    await (mayDelete ? handle.$delete() : handle.cancel({ force: way === "force" }));
  }

  #create(key: string, detour: Detour): WatchedRun {
    const run = this.referee.onCall(key);
    this.#detours.set(run, detour);
    return run;
  }

  async #start(run: WatchedRun, system: pul.ActorSystem): Promise<void> {
    this.#starting.push(run);
    try {
      await this.#at(run, system).start(run.key, this.#detours.get(run)!);
      this.referee.onAnswer(run);
    } finally {
      this.#starting.splice(this.#starting.indexOf(run), 1);
    }
  }

  #at({ id }: WatchedRun, system: pul.ActorSystem): pul.WorkflowRun<SyncArgs, void> {
    return Syncs.at(id, { system }).$with({ timeoutMs: this.deadlineMs });
  }
}
