/**
 * Keeps what is new in journal format 3 away from older hosts, which would misread it.
 *
 * A feature of that format is refused while the workflow has an older host. A run that has used one
 * gets entity version 3, which an older host refuses to load after a rollback.
 *
 * @module
 */

import type { EntityInstance } from "../../entity/workflow_support.ts";
import { PulsingRuntimeError } from "../../../base/errors.ts";
import type { Journal } from "./journal.ts";

/** The format that hosts read and write since version 0.5.0. */
const JOURNAL_FORMAT = 3;

/** The entity version of a run that version 0.2.0 would misread. */
export const RUN_VERSION_SINCE_0_3 = 2;
/** The entity version of a run that version 0.4.0 would misread. */
export const RUN_VERSION_SINCE_0_5 = 3;

/** The user of a feature. A loaded run and the home of an execution both have this shape. */
export interface FeatureUser {
  readonly env: {
    readonly workflow: string;
    readonly entity: Pick<EntityInstance, "commonJournalFormat">;
  };
  /** The journal that gets the feature's records. Absent if the feature stores none in a run. */
  readonly journal?: Pick<Journal, "hasNewFormat">;
}

/** Whether all hosts of a workflow read journal format 3. */
export function hasOnlyNewHosts({ entity }: FeatureUser["env"]): boolean {
  return entity.commonJournalFormat >= JOURNAL_FORMAT;
}

/**
 * Admits a feature of journal format 3, and marks the journal so that older hosts cannot load it.
 * Call it before the feature adds a record, and not for what a replay finds recorded.
 *
 * @param feature Completes "Cannot use …", such as `"continueWith"` or `'the option "key"'`.
 * @throws Kind `"unsupported"`: the workflow has an older host. Nothing has changed then.
 */
export function requireNewHosts({ env, journal }: FeatureUser, feature: string): void {
  if (!hasOnlyNewHosts(env)) throw lacksNewHosts(env.workflow, feature);
  if (journal !== undefined) journal.hasNewFormat = true;
}

/** The error of {@link requireNewHosts}, also for a call that an older host does not know. */
export function lacksNewHosts(workflow: string, feature: string): Error {
  return new PulsingRuntimeError(
    `Cannot use ${feature} in workflow "${workflow}": upgrade all its hosts to version 0.5.0 of ` +
      "this package",
    { kind: "unsupported" },
  );
}
