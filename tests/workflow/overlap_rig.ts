/** A workflow with `concurrency.overlap`, whose runs note when they begin and end. */

import * as pul from "../../mod.ts";
import { type Body, ONCE, Rig } from "./rig.ts";

type Overlap = pul.ConcurrencyOptions["overlap"];
type Limits = { -readonly [Name in keyof pul.ConcurrencyOptions]: pul.ConcurrencyOptions[Name] };

/** The key of a run is the first letter of its id, so `"a1"` and `"a2"` share one. */
export function limitsOf(overlap: Overlap, total?: number): Limits {
  return {
    key: (id) => id[0]![0]!,
    perKey: 1,
    ...(overlap && { overlap }),
    ...(total && { total }),
  };
}

/**
 * Each run notes `"+<id>"`, waits for the event `"go"`, and notes `"-<id>"`. After a cancel it notes
 * `"~<id>"`, and takes another second to end.
 */
export class GatedRuns implements AsyncDisposable {
  rig!: Rig;
  /** The limits that hosts get when they start. */
  limits!: Limits;
  readonly log: string[] = [];
  /** The runs whose last step fails once. */
  readonly failing: Set<unknown> = new Set();

  readonly body: Body = async (run) => {
    await run.step("begin", () => void this.log.push(`+${run.id}`));
    try {
      await run.waitFor("go");
      await run.step("end", () => {
        if (this.failing.delete(run.id)) throw new pul.PulsingBusinessError(400, "declined");
        this.log.push(`-${run.id}`);
      }, ONCE);
    } catch (error) {
      if (!pul.isPulsingError(error, "cancelled")) throw error;
      await run.step("undo", () => void this.log.push(`~${run.id}`));
      await run.sleep("settle", { afterMs: 1_000 });
    }
  };

  static async start(
    overlap: Overlap,
    { total, ...options }: pul.WorkflowOptions & { hosts?: number; total?: number } = {},
  ): Promise<GatedRuns> {
    const runs = new GatedRuns();
    runs.limits = limitsOf(overlap, total);
    runs.rig = await Rig.start(runs.body, { ...options, concurrency: runs.limits });
    return runs;
  }

  async start(...ids: string[]): Promise<void> {
    for (const id of ids) await this.rig.at(id).start();
    await this.rig.cluster.advance(200);
  }

  async go(...ids: string[]): Promise<void> {
    for (const id of ids) await this.rig.at(id).send("go", true);
    await this.rig.cluster.advance(200);
  }

  states(...ids: string[]): Promise<pul.RunState[]> {
    return Promise.all(ids.map(async (id) => (await this.rig.at(id).status()).state));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.rig[Symbol.asyncDispose]();
  }
}
