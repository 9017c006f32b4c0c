/**
 * Protects workflow runs in a cluster of mixed releases. Some features, such as `continueWith`,
 * need format 3 of a run's journal, which came with 0.5.0. A host of an earlier release would
 * misread such a journal.
 *
 * So these features are refused while the workflow has a host before 0.5.0. A run that has used one
 * gets entity version 3, which such a host refuses to load after a rollback.
 *
 * Format 4 and entity version 4 came with 0.6.0, and do the same for the repair of an item; see
 * `retry_rules.ts`.
 *
 * @module
 */

import type { EntityInstance } from "../../entity/workflow_support.ts";
import { needsRelease } from "../../../base/releases.ts";
import type { Journal } from "./journal.ts";

/** The entity version of a run that version 0.2.0 would misread. */
export const RUN_VERSION_SINCE_0_3 = 2;
/** The entity version of a run that version 0.4.0 would misread. */
export const RUN_VERSION_SINCE_0_5 = 3;
/** The entity version of a run that version 0.5.0 would misread. */
export const RUN_VERSION_SINCE_0_6 = 4;

/** The run that wants to use a feature. `LoadedRun` and `ReplayableRun` both have this shape. */
export interface FeatureUser {
  readonly env: {
    readonly workflow: string;
    readonly entity: Pick<EntityInstance, "hosts">;
  };
  /** The journal that gets the feature's records. Absent if the feature stores none in a run. */
  readonly journal?: Pick<Journal, "hasNewFormat">;
}

/**
 * Admits a feature of journal format 3, and marks the journal so that 0.4.0 cannot load it.
 * Call it before the feature adds a record, and not for what a replay finds recorded.
 *
 * @param feature Completes "Cannot use …", such as `"continueWith"` or `'the option "key"'`.
 * @throws Kind `"unsupported"`: the workflow has a host before 0.5.0. Nothing has changed then.
 */
export function admitFormat3({ env, journal }: FeatureUser, feature: string): void {
  if (!env.entity.hosts.allHave("0.5.0")) throw needsFormat3(env.workflow, feature);
  if (journal !== undefined) journal.hasNewFormat = true;
}

/** The error of {@link admitFormat3}, also for a call that a host before 0.5.0 does not know. */
export function needsFormat3(workflow: string, feature: string): Error {
  return needsRelease("0.5.0", `use ${feature} in workflow "${workflow}"`);
}
