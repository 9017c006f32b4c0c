/** The ways in which the nodes of a `TestCluster` learn of each other, for its option `configure`. */

import type * as pul from "../../mod.ts";

type Configure = (options: pul.InitOptions, index: number) => pul.InitOptions;

export const CLUSTER_KINDS: Readonly<Record<"gossip" | "head", Configure>> = {
  gossip: (options) => options,
  head: ({ seeds = [], ...options }, index) =>
    index === 0 ? { ...options, isHeadNode: true } : { ...options, headAddr: seeds[0]! },
};
