/** Load on trees of runs. Each key of the callers stands for a series of trees, one at a time. */

import * as pul from "../../../mod.ts";
import { SLOTS_KEY } from "../../../lib/services/entity/key.ts";
import type { InspectedEntity } from "../../../lib/services/entity/protocol.ts";
import { type Call, Callers, IN_BACKOFF } from "../../entity/check/callers.ts";
import {
  isOpen,
  type TeamNote,
  type TeamPlan,
  type TeamResult,
  type Tree,
  violationsOfLimits,
  violationsOfTree,
} from "./team_rules.ts";
import type { Trace } from "./trace.ts";

export const WORKFLOW = "team";
export const ENTITY: string = `workflow-${WORKFLOW}`;

type Method = "advance" | "cancel" | "forceCancel" | "delete" | "cancelChild" | "deleteChild";

const DISTURBANCES: readonly Method[] = [
  "cancel",
  "cancel",
  "forceCancel",
  "delete",
  "cancelChild",
  "deleteChild",
];
/** A backlog may take long. It is a violation once no step has run for so many looks. */
const QUIET_LOOKS = 4;

const PASSING: readonly pul.ErrorKind[] = ["wrong-state", "storage-failed"];

type Inspect = (id: pul.EntityKey) => Promise<InspectedEntity | undefined>;

interface Root {
  readonly id: string[];
  readonly plan: TeamPlan;
  /** Whether it is disturbed at all. Most trees have to get to their ends by themselves. */
  readonly isDisturbed: boolean;
  retries: number;
  isOver: boolean;
}

export abstract class TeamCallers extends Callers<Method, true> {
  abstract readonly trace: Trace<TeamNote>;
  readonly #series = new Map<string, Root[]>();
  /** The trees that have ended and kept all promises. */
  readonly #passed = new Map<Root, Tree>();
  #progress = { notes: 0, quietLooks: 0 };

  override get failures(): readonly Call<Method, true>[] {
    return super.failures.filter(({ error }) => !pul.isPulsingError(error, "wrong-state"));
  }

  override get findings(): string {
    const all = (tree: Tree): Tree[] => [tree, ...tree.children.flatMap(all)];
    const runs = Map.groupBy([...this.#passed.values()].flatMap(all), ({ state }) => state);
    const states = Array.from(runs, ([state, { length }]) => `${length} ${state}`);
    return `${this.#passed.size} trees; runs: ${states.join(", ")}`;
  }

  override start(system: pul.ActorSystem, clock: pul.Clock, maxPauseMs: number): void {
    super.start(system, clock, 2 * maxPauseMs);
  }

  /** One more call, since an outage may have lasted for as long as this light load. */
  override async stop(system: pul.ActorSystem): Promise<void> {
    await super.stop(system);
    await this.call(system, -1, this.draws.pick(this.keys), "advance");
  }

  draw(): Method {
    return this.draws.int(1, 8) === 1 ? this.draws.pick(DISTURBANCES) : "advance";
  }

  async send({ key, method }: Call<Method, true>, system: pul.ActorSystem): Promise<true> {
    const series = this.#series.get(key) ?? [];
    this.#series.set(key, series);
    let root = series.at(-1);
    if (root === undefined || root.isOver) {
      const id = [this.draws.pick(["a", "b"]), `${key}-${series.length}`];
      const isDisturbed = this.draws.int(0, 1) === 0;
      root = { id, plan: this.#plan(2), isDisturbed, retries: 0, isOver: false };
      series.push(root);
      await this.#at(id, system).start(root.plan);
    } else await this.#change(root, root.isDisturbed ? method : "advance", system);
    return true;
  }

  /** Calls no run that must go on by itself, since that would make up for a lost timer. */
  async violations(system: pul.ActorSystem): Promise<string[]> {
    const host = (await system.resolve(`system/entities/${ENTITY}`)).asAny();
    let isPaused = false;
    const inspect: Inspect = async (id) => {
      const stored: InspectedEntity | undefined = await host.inspect(id);
      isPaused ||= stored?.timers.some(({ failures }) => failures > 0) === true;
      return stored;
    };
    const open = [...this.#series.values()].flat().filter((root) => !this.#passed.has(root));
    const judged = await Promise.all(open.map(async (root) => {
      const tree = await this.#read(root.id, root.plan, { system, inspect });
      const broken = violationsOfTree(tree, this.trace.read(), root.retries);
      if (broken.length === 0) this.#passed.set(root, tree);
      return broken;
    }));
    const found = judged.flat();
    // The limiter has a timer for as long as it has a slot or a queue.
    const isLimiterBusy = ((await inspect(SLOTS_KEY))?.timers.length ?? 0) > 0;
    if (found.length === 0 && isLimiterBusy) found.push("no slot leaks: all runs have ended");
    const notes = this.trace.read();
    const quietLooks = notes.length === this.#progress.notes ? this.#progress.quietLooks + 1 : 0;
    this.#progress = { notes: notes.length, quietLooks };
    const excuse = isPaused || quietLooks < QUIET_LOOKS ? ` ${IN_BACKOFF}` : "";
    return [...violationsOfLimits(notes), ...found.map((violation) => violation + excuse)];
  }

  async #change(root: Root, method: Method, system: pul.ActorSystem): Promise<void> {
    const run = this.#at(root.id, system);
    const child = this.#at([...root.id, "ask#1"], system);
    if (method === "cancel" || method === "forceCancel") {
      return await run.cancel({ force: method === "forceCancel" });
    }
    if (method === "cancelChild") return await child.cancel();
    if (method === "deleteChild") return await child.$delete();
    if (method === "delete") return await run.$delete();
    const { state } = await run.status({ lastSteps: 0 });
    if (state === "failed" && root.retries < 2) {
      root.retries++;
      await run.retry({ force: this.draws.int(0, 1) === 0 });
    } else root.isOver ||= !isOpen(state);
  }

  #plan(depth: number): TeamPlan {
    const { draws } = this;
    const length = depth === 2 ? draws.int(1, 3) : draws.pick([0, 0, 0, 2 * depth]);
    const children = Array.from({ length }, () => this.#plan(depth - 1));
    const isRace = length > 0 && draws.int(0, 2) === 0;
    if (isRace) children.push({ children: [], isRace: false, isGamble: false, pause: "forever" });
    return {
      children,
      isRace,
      isGamble: draws.int(0, 5) === 0,
      pause: draws.pick(["none", "nap"]),
    };
  }

  async #read(
    id: string[],
    plan: TeamPlan,
    access: { system: pul.ActorSystem; inspect: Inspect },
  ): Promise<Tree> {
    const { state = "not-started" } = Object((await access.inspect(id))?.state);
    const children = await Promise.all(
      plan.children.map((child, index) => this.#read([...id, `ask#${index + 1}`], child, access)),
    );
    if (state !== "done") return { id, state, result: undefined, children };
    try {
      return { id, state, result: await this.#at(id, access.system).result(), children };
    } catch (error) {
      // It was deleted meanwhile, or the call has waited for a wake that began in an outage.
      const hasPassed = pul.isPulsingError(error) && PASSING.includes(error.kind);
      if (!hasPassed) throw error;
      return await this.#read(id, plan, access);
    }
  }

  #at(id: string[], system: pul.ActorSystem): pul.WorkflowRun<[TeamPlan], TeamResult> {
    const runs = pul.workflow<pul.Workflows<[TeamPlan], TeamResult>>(WORKFLOW);
    return runs.at(id, { system }).$with({ timeoutMs: this.deadlineMs });
  }
}
