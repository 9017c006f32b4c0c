/**
 * Finds the runs of a workflow without waking them: `list`, `counts` and `keys`.
 *
 * @module
 */

import type { EntityKey } from "../actor/entity_context.ts";
import type { EntityManagement, KeysOptions } from "../entity/backup/entity_management.ts";
import { prefixText, SLOTS_KEY } from "../entity/key.ts";
import { type IndexedRun, type RunQuery, runSearch } from "../entity/workflow_support.ts";
import { checkOption, oneOf } from "../options.ts";
import type { ServiceHost } from "../system/services/service_host.ts";
import { machineOf } from "../world/clock.ts";
import { NO_RUNS, RUN_STATES } from "./workflow.ts";
import type {
  ListedState,
  RunCounts,
  RunFilter,
  RunKeysOptions,
  RunListOptions,
  RunRow,
} from "./workflow_types.ts";

const STATE = oneOf("not-started", ...RUN_STATES);
/** How many records `keys` reads at a time. */
const BATCH = 64;

/** A workflow, as one node reaches it. */
export interface Searched {
  readonly name: string;
  readonly services: ServiceHost;
}

export async function* listRuns(
  searched: Searched,
  options: RunListOptions,
): AsyncGenerator<RunRow> {
  const { name, services } = searched;
  const runs = runSearch(services, name, options.signal).list(queryOf(options));
  for (;;) {
    const { value: run } = await perform(searched, "list", () => runs.next());
    if (!run) return;
    yield rowOf(run);
  }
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
  const keys = withoutLimiter(runs.keys(options));
  if (state === undefined) return yield* keys;
  checkOption("keys", "state", state, STATE);
  const search = runSearch(services, name, options.signal);
  const ifInState = async (key: EntityKey) =>
    Object(await search.storedState(key)).state === state ? [key] : [];
  const batch: EntityKey[] = [];
  const matching = async () => (await Promise.all(batch.splice(0).map(ifInState))).flat();
  for await (const key of keys) {
    batch.push(key);
    if (batch.length === BATCH) yield* await matching();
  }
  yield* await matching();
}

/** Turns checked options into the query that hosts get. */
export function queryOf({ prefix, state = RUN_STATES, after, limit }: RunFilter): RunQuery {
  return {
    prefix: prefixText(prefix),
    states: [...new Set([state].flat())],
    after: after && { key: JSON.stringify(after.id), startedAt: after.startedAt },
    limit: limit ?? Infinity,
  };
}

/** Turns what hosts answer into what `list` yields. */
export function rowOf({ key, state, startedAt, endedAt, parent }: IndexedRun): RunRow {
  return {
    id: JSON.parse(key),
    state: state as ListedState, // one that the query has named
    startedAt,
    ...(endedAt !== null && { endedAt }),
    ...(parent !== null && { parent: JSON.parse(parent) }),
  };
}

/** Runs a search so that the simulator sees it as one wait, which a test can await. */
async function perform<R>(
  { name, services }: Searched,
  method: string,
  begin: () => Promise<R>,
): Promise<R> {
  const machine = machineOf(services.clock);
  return await (machine?.perform(() => `${method}() of workflow "${name}"`, begin) ?? begin());
}

async function* withoutLimiter(keys: AsyncIterable<EntityKey>): AsyncGenerator<EntityKey> {
  for await (const key of keys) if (key !== SLOTS_KEY) yield key;
}
