import { CLUSTER_PRESETS, type ClusterSettings } from "../../lib/actors/cluster/settings.ts";

/** The settings of a node without the option `gossip`. */
export const DEFAULT_CLUSTER_SETTINGS: ClusterSettings = CLUSTER_PRESETS.lan;
