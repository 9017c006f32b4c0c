/**
 * The options of `list` and `counts`, and their checks. Gateways use them too.
 *
 * @module
 */

import {
  abortSignal,
  anything,
  type Check,
  check,
  integer,
  isObject,
  isText,
  oneOf,
  type OptionTable,
} from "../options.ts";
import type { KeysOptions } from "../entity/backup/entity_management.ts";
import type { ListedState, RunCounts, RunFilter } from "./workflow_types.ts";

/** The counts of a workflow without runs. */
export const NO_RUNS: RunCounts = {
  queued: 0,
  running: 0,
  waiting: 0,
  done: 0,
  failed: 0,
  cancelled: 0,
};

/** The states of stored runs, from the start to the end. */
export const RUN_STATES = Object.keys(NO_RUNS) as readonly ListedState[]; // it has no other keys

const STATE = oneOf(...RUN_STATES);
const ID = check(
  "a text or a list of texts",
  (one) => isText(one) || (Array.isArray(one) && one.every(isText)),
);

/** What selects runs. */
export const RUN_FILTER: OptionTable<RunFilter> = {
  prefix: ID,
  state: check(`${STATE.expected}, or a list of them`, (one) => [one].flat().every(STATE.accepts)),
  after: check(
    "a row of an earlier list",
    (row) => isObject(row) && ID.accepts(row["id"]) && Number.isFinite(row["startedAt"]),
  ),
  limit: integer(0),
};

/** The options of `counts`. */
export const COUNTS_OPTIONS: OptionTable<KeysOptions> = {
  prefix: ID,
  signal: abortSignal,
  system: anything,
};

/** The options of `list`. */
export const LIST_OPTIONS: Readonly<Record<string, Check>> = { ...COUNTS_OPTIONS, ...RUN_FILTER };
