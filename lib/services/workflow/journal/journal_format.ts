/**
 * Keeps older releases of this package from misreading the journal of a workflow run, during a
 * rolling upgrade or after a rollback.
 *
 * For example, `continueWith` needs journal format 3, which came with 0.5.0. It is refused while
 * any node that hosts the workflow is older. A run that has used it is stored with entity version
 * 3, which an older node refuses to load.
 *
 * Format 4 and entity version 4 came with 0.6.0. They protect in the same way a retry of one failed
 * step or child with a `key`, which keeps the results of the other keys; see `retry_rules.ts`.
 *
 * Format 5 and entity version 5 came with 0.7.0. They protect a sleep or a wait with a `key`, a
 * step that a retry has dropped without changing its `stepId` or reopened under a new one, and a
 * retried batch whose sleeps and waits are matched by item; see `run/run_retries.ts`. A run under
 * `concurrency.overlap` has that version too, since 0.6.0 would let it work without its key; see
 * `limits/run_slot.ts`.
 *
 * A journal format says which kinds and fields of records a release understands. It is not stored.
 * What is stored is the version of the run's entity, which a node checks before it loads the run.
 * Formats 3 to 5 have the entity version of the same number, and a run gets it only once it has
 * used such a feature. The number 2 does not match: entity version 2 came with 0.3.0, and journal
 * format 2 with 0.4.0. Neither number is the workflow's option `version`.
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
/** The entity version of a run that version 0.6.0 would misread. */
export const RUN_VERSION_SINCE_0_7 = 5;

/** The run that wants to use a feature. `LoadedRun` and `ReplayableRun` both have this shape. */
export interface FeatureUser {
  readonly env: {
    readonly workflow: string;
    readonly entity: Pick<EntityInstance, "hosts">;
  };
  /**
   * The journal that gets the feature's records. Absent if the feature stores none in a run.
   * `hasNewFormat` means format 3 only.
   */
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
