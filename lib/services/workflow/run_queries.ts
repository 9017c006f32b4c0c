/**
 * Implements `list`, `counts` and `keys` of a workflow on the caller's node. They find runs through
 * an index or the stored records, and load none of them into memory. The `RunSearch` that they use
 * asks the nodes that host the workflow.
 *
 * @module
 */

import type { EntityKey } from "../../actors/actor/entity_context.ts";
import type { EntityManagement, KeysOptions } from "../entity/export/entity_management.ts";
import { prefixText, RESERVED_KEYS } from "../entity/key.ts";
import {
  type IndexedRun,
  type RunQuery,
  type RunSearch,
  runSearch,
} from "../entity/workflow_support.ts";
import { checkOption, oneOf } from "../../base/options.ts";
import { propertiesOf } from "../../base/properties.ts";
import type { ServiceHost } from "../../actors/system/services/service_host.ts";
import { asOneWait } from "../../actors/system/services/waiting.ts";
import { MAX_DELAY_MS } from "./run/pause.ts";
import { pauseOf, type RunSummary } from "./run/run_fields.ts";
import { NO_RUNS, RUN_STATES } from "./workflow.ts";
import type {
  ListedState,
  RunCounts,
  RunFilter,
  RunKeysOptions,
  RunListOptions,
  RunPause,
  RunRow,
} from "./workflow_types.ts";

const STATE = oneOf("not-started", ...RUN_STATES);
/** How many records `keys` and `list` read at a time. */
const BATCH = 64;
/** The timer of a paused run is due within this time, even if the clocks of hosts differ. */
const PAUSED_DUE_MS = 2 * MAX_DELAY_MS;

/** The workflow to search, and the services of the node that searches. */
export interface Searched {
  readonly name: string;
  readonly services: ServiceHost;
}

export async function* listRuns(
  searched: Searched,
  options: RunListOptions,
): AsyncGenerator<RunRow> {
  const { name, services } = searched;
  const runs = findRuns(runSearch(services, name, options.signal), options);
  for (;;) {
    const { value: run } = await perform(searched, "list", () => runs.next());
    if (!run) return;
    yield options.paused ? rowWithPause(run) : rowOf(run);
  }
}

/**
 * Yields the runs that match, the newest first.
 *
 * A paused run (one whose code does not fit its journal) has the state `"waiting"`. No index knows
 * of pauses, so `paused` reads the records of waiting runs. To read fewer of them, the query asks
 * only for runs whose timer is due soon. A paused run always has such a timer, for the next try of
 * its replay.
 */
export async function* findRuns(
  search: RunSearch,
  filter: RunFilter,
): AsyncGenerator<IndexedRun, void> {
  const query = queryOf(filter);
  const { paused } = filter;
  if (paused === undefined || query.limit === 0) return yield* search.list(query);
  const states = query.states.filter((state) => state === "waiting");
  const candidates = paused ? { ...query, states, dueWithinMs: PAUSED_DUE_MS } : query;
  let left = query.limit;
  for await (const run of readPauses(search, search.list({ ...candidates, limit: Infinity }))) {
    search.signal.throwIfAborted();
    if (isPaused(run) !== paused) continue;
    yield run;
    left--;
    if (left === 0) return;
  }
}

/** Yields the given runs, and adds the stored state to each waiting run, since it may be paused. */
export async function* readPauses(
  search: RunSearch,
  runs: AsyncIterable<IndexedRun>,
): AsyncGenerator<IndexedRun, void> {
  const read = (run: IndexedRun) => run.state === "waiting" ? search.withStored(run) : run;
  for await (const batch of inBatches(runs)) yield* await Promise.all(batch.map(read));
}

/** Whether the record of a run has been read, and has a pause. */
export function isPaused(run: IndexedRun): boolean {
  return storedPauseOf(run) !== undefined;
}

export async function countRuns(
  searched: Searched,
  { prefix, signal }: KeysOptions,
): Promise<RunCounts> {
  const search = runSearch(searched.services, searched.name, signal);
  const counts = await perform(searched, "counts", () => search.counts(prefixText(prefix)));
  return { ...NO_RUNS, ...counts };
}

/** Lists the ids in their order. For a `state`, it reads each run's record at its owner. */
export async function* runKeys(
  { name, runs, services }: Searched & { readonly runs: EntityManagement },
  { state, ...options }: RunKeysOptions,
): AsyncGenerator<EntityKey> {
  const keys = withoutReserved(runs.keys(options));
  if (state === undefined) return yield* keys;
  checkOption("keys", "state", state, STATE);
  const search = runSearch(services, name, options.signal);
  const ifInState = async (key: EntityKey) =>
    propertiesOf(await search.storedState(key))["state"] === state ? [key] : [];
  for await (const batch of inBatches(keys)) {
    yield* (await Promise.all(batch.map(ifInState))).flat();
  }
}

/** Converts checked options into the query that is sent to the workflow's hosts. */
export function queryOf({ prefix, state = RUN_STATES, after, limit }: RunFilter): RunQuery {
  return {
    prefix: prefixText(prefix),
    states: [...new Set([state].flat())],
    after: after && { key: JSON.stringify(after.id), startedAt: after.startedAt },
    limit: limit ?? Infinity,
  };
}

/** Converts a run that a host has found into a row of `list`. */
export function rowOf({ key, state, startedAt, endedAt, parent }: IndexedRun): RunRow {
  return {
    id: JSON.parse(key),
    state: state as ListedState, // a query selects only such states
    startedAt,
    ...(endedAt !== null && { endedAt }),
    ...(parent !== null && { parent: JSON.parse(parent) }),
  };
}

/** Like {@link rowOf}, with the pause of a run whose record has been read. */
export function rowWithPause(run: IndexedRun): RunRow {
  const paused = storedPauseOf(run);
  return { ...rowOf(run), ...(paused && { paused }) };
}

function storedPauseOf({ stored }: IndexedRun): RunPause | undefined {
  if (!stored) return undefined;
  return pauseOf(stored as RunSummary); // a search sets `stored` only to the state of a valid run
}

/** Runs a search so that the simulator sees it as one wait, which a test can await. */
async function perform<R>(
  { name, services }: Searched,
  method: string,
  begin: () => Promise<R>,
): Promise<R> {
  return await asOneWait(services.clock, () => `${method}() of workflow "${name}"`, begin);
}

async function* inBatches<T>(items: AsyncIterable<T>): AsyncGenerator<T[]> {
  const batch: T[] = [];
  for await (const item of items) {
    batch.push(item);
    if (batch.length === BATCH) yield batch.splice(0);
  }
  yield batch;
}

async function* withoutReserved(keys: AsyncIterable<EntityKey>): AsyncGenerator<EntityKey> {
  for await (const key of keys) if (!RESERVED_KEYS.includes(key)) yield key;
}
