/** Nodes with `gossip.trustRefusals`, which must tell a closed port from every other fault. */

import type { InitOptions, Transport } from "../../../mod.ts";
import { FaultyPath } from "../../cluster/faulty_path.ts";
import type { Scenario } from "./scenario.ts";
import type { Trial } from "./trial.ts";

/** Each fault is too short for a death in the usual way, and much longer than the last probe. */
const FAULT_MS = [1_000, 2_000] as const;

const ROLES: Readonly<Record<string, (index: number) => InitOptions>> = {
  gossip: () => ({}),
  head: (index) => ({
    seeds: [],
    ...(index === 0 ? { isHeadNode: true } : { headAddr: "node-0:7000" }),
  }),
};

/** Links that end, with and without the process. */
export const REFUSAL_SCENARIOS: readonly Scenario[] = Object.entries(ROLES).map((
  [kind, roleOf],
) => ({
  name: `trusted refusals, ${kind}`,
  promise: "resets under loss, stalls and partitions kill nobody, and a kill is known in 1 s",
  run: async (trial) => {
    trial.trustsRefusals = true;
    const paths: FaultyPath[] = [];
    const configure = (options: InitOptions, index: number): InitOptions => {
      paths[index] = new FaultyPath();
      const transport = paths[index].wrap(options.transport as Transport); // the cluster's own
      return { ...options, ...roleOf(index), transport };
    };
    const cluster = await trial.start(trial.size(), { configure });
    cluster.loss(0.05);
    for (let rounds = trial.int(2, 5); rounds > 0; rounds--) await disturb(trial, paths);
    cluster.loss(0);
    await trial.converge();
    trial.assertNobodyDied();

    const victim = trial.pick(trial.indexes.slice(1));
    const { nodeId } = trial.system(victim);
    cluster.kill(victim);
    const isKnown = (index: number) =>
      trial.system(index).members().some((one) => one.nodeId === nodeId && one.status === "dead");
    await cluster.until(() => trial.running.every(isKnown), { withinMs: 1_000, stepMs: 50 });
    trial.assertNobodyDied();
  },
}));

/** Resets the links of a node just as it stalls or is cut off, and then lets it heal. */
async function disturb(trial: Trial, paths: readonly FaultyPath[]): Promise<void> {
  const { cluster } = trial;
  const target = trial.pick(trial.indexes);
  const others = trial.indexes.filter((index) => index !== target);
  for (const index of others) paths[index]?.reset(`node-${target}`);
  const fault = trial.pick(["stall", "partition", "none"]);
  if (fault === "stall") cluster.freeze(target);
  if (fault === "partition") cluster.partition([target], others);
  await trial.wait(...FAULT_MS);
  cluster.thaw(target);
  cluster.heal();
  await trial.wait(10_000, 15_000);
}
