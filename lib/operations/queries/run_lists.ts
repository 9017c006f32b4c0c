/**
 * Lists and counts the runs of a workflow for the `pulsing` command and the dashboard, by a filter
 * that a person has typed. No run is woken, that is, loaded into memory.
 *
 * A plain word as the prefix matches two kinds of ids: texts that begin with the word, and lists
 * whose first part (the tenant) is the word. So `acme` finds both `"acme-17"` and `["acme", "17"]`.
 *
 * SQLite and PostgreSQL keep an index of the runs by state and start time
 * (`entity/storage/run_index.ts`). Without one, the record of each run has to be read.
 *
 * @module
 */

import { newestFirst, NewestRuns } from "../../services/entity/runs/newest_runs.ts";
import { type IndexedRun, runSearch } from "../../services/entity/workflow_support.ts";
import type { StateCounts } from "../../services/entity/storage/run_index.ts";
import { prefixText } from "../../services/entity/key.ts";
import type { ActorSystem } from "../../actors/system/actor_system.ts";
import { hostOf } from "../../actors/system/services/service_host.ts";
import {
  findRuns,
  isPaused,
  queryOf,
  readPauses,
  rowOf,
  rowWithPause,
} from "../../services/workflow/run_queries.ts";
import { NO_RUNS, RUN_STATES } from "../../services/workflow/workflow.ts";
import type { RunCounts, RunFilter, RunRow } from "../../services/workflow/workflow_types.ts";
import { parsePrefixes } from "./entity_queries.ts";
import { timeLimit } from "./timeout_signal.ts";

export { RUN_STATES };

/** How long an overview waits for counts that the index does not keep. */
const COUNT_MS = 500;

/** Selects runs. */
export interface TypedFilter extends Omit<RunFilter, "prefix"> {
  /** The start of the runs' ids, as a person has typed it. */
  readonly prefix?: string | undefined;
  /**
   * Only paused runs: those whose code does not fit their stored steps (`workflow/run/pause.ts`).
   * Their state is `"waiting"`, so only a read of the run shows the pause.
   */
  readonly paused?: true | undefined;
  /** For {@link runRows}: only the runs that have ended before this time. */
  readonly endedBefore?: number | undefined;
  /**
   * Whether the rows of paused runs get their field `paused` even without the filter `paused`. That
   * costs a read of each waiting run.
   */
  readonly showsPauses?: boolean;
  readonly signal: AbortSignal;
}

/** One page of runs, with the numbers of all that have the prefix. */
export interface RunOverview {
  readonly rows: readonly RunRow[];
  /** Absent if counting takes too long. */
  readonly counts: RunCounts | undefined;
  /** Set if there is no index and the time was too short: the number of runs that were read. */
  readonly scanned?: number;
  /** Set if the time was too short to look for all paused runs of the page. */
  readonly isCutShort?: true;
}

/** The numbers of all runs of a workflow, counted from their stored records. */
export interface RunTally {
  readonly counts: RunCounts;
  readonly paused: number;
}

/** The runs, the newest first. */
export async function* runRows(
  system: ActorSystem,
  name: string,
  { prefix, showsPauses, endedBefore, signal, ...filter }: TypedFilter,
): AsyncGenerator<RunRow> {
  const search = runSearch(hostOf(system), name, signal);
  // No index knows of ends, but a run that has ended before a time has also started before it.
  const query = endedBefore === undefined
    ? filter
    : { ...filter, after: filter.after ?? { id: "", startedAt: endedBefore }, limit: Infinity };
  const lists = parsePrefixes(prefix).map((prefix) => findRuns(search, { ...query, prefix }));
  let left = filter.limit ?? Infinity;
  const runs = showsPauses && !filter.paused ? readPauses(search, merged(lists)) : merged(lists);
  for await (const run of runs) {
    if (endedBefore !== undefined && (run.endedAt ?? Infinity) >= endedBefore) continue;
    yield showsPauses || filter.paused ? rowWithPause(run) : rowOf(run);
    left--;
    if (left === 0) return;
  }
}

export async function runCounts(
  system: ActorSystem,
  name: string,
  { prefix, signal }: Pick<TypedFilter, "prefix" | "signal">,
): Promise<RunCounts> {
  const search = runSearch(hostOf(system), name, signal);
  const parts = parsePrefixes(prefix).map((one) => search.counts(prefixText(one)));
  return total(await Promise.all(parts));
}

/**
 * Counts runs by reading each once, however long that takes. It is for a storage whose index cannot
 * be used.
 */
export async function tallyRuns(
  system: ActorSystem,
  name: string,
  signal: AbortSignal,
): Promise<RunTally> {
  const all = new NewestRuns(queryOf({ limit: 0 }));
  let paused = 0;
  for await (const batch of runSearch(hostOf(system), name, signal).scan("")) {
    all.add(batch);
    paused += batch.filter(isPaused).length;
  }
  return { counts: total([all.counts]), paused };
}

/** Answers within `timeoutMs`. Without an index, it shows what it could read in that time. */
export async function runOverview(
  system: ActorSystem,
  name: string,
  { timeoutMs, ...given }: Omit<TypedFilter, "signal"> & { readonly timeoutMs: number },
): Promise<RunOverview> {
  const services = hostOf(system);
  using limit = timeLimit(services.clock, "list the runs", { timeoutMs, signal: services.ended });
  const filter = { ...given, signal: limit.signal };
  const hasIndex = await runSearch(services, name, limit.signal).hasIndex();
  if (!hasIndex) return await scannedOverview(system, name, filter);
  const rows: RunRow[] = [];
  try {
    for await (const row of runRows(system, name, { ...filter, showsPauses: true })) rows.push(row);
  } catch (error) {
    if (!filter.paused || !limit.signal.aborted) throw error;
    return { rows, counts: undefined, isCutShort: true };
  }
  const countLimit = { timeoutMs: filter.prefix ? COUNT_MS : timeoutMs, signal: limit.signal };
  using counting = timeLimit(services.clock, "count the runs", countLimit);
  try {
    return { rows, counts: await runCounts(system, name, { ...filter, signal: counting.signal }) };
  } catch (error) {
    if (!counting.signal.aborted) throw error;
    return { rows, counts: undefined };
  }
}

async function scannedOverview(
  system: ActorSystem,
  name: string,
  { prefix, signal, ...filter }: TypedFilter,
): Promise<RunOverview> {
  const search = runSearch(hostOf(system), name, signal);
  const runs = new NewestRuns(queryOf(filter));
  const all = new NewestRuns(queryOf({ limit: 0 }));
  const overview = () => ({ rows: runs.toArray().map(rowWithPause), counts: total([all.counts]) });
  let scanned = 0;
  try {
    for (const one of parsePrefixes(prefix)) {
      for await (const batch of search.scan(prefixText(one))) {
        all.add(batch);
        runs.add(filter.paused ? batch.filter(isPaused) : batch);
        scanned += batch.length;
      }
    }
    return overview();
  } catch (error) {
    if (scanned === 0 || !signal.aborted) throw error;
    return { ...overview(), scanned };
  }
}

/** Merges lists that each have the newest run first. */
async function* merged(lists: AsyncIterator<IndexedRun, void>[]): AsyncGenerator<IndexedRun> {
  const heads: { run: IndexedRun; list: AsyncIterator<IndexedRun, void> }[] = [];
  const advance = async (list: AsyncIterator<IndexedRun, void>) => {
    const { value: run } = await list.next();
    if (run) heads.push({ run, list });
  };
  await Promise.all(lists.map(advance));
  for (;;) {
    const newest = heads.sort((one, other) => newestFirst(one.run, other.run)).shift();
    if (newest === undefined) return;
    yield newest.run;
    await advance(newest.list);
  }
}

function total(parts: readonly StateCounts[]): RunCounts {
  const counts = { ...NO_RUNS };
  for (const state of RUN_STATES) {
    for (const part of parts) counts[state] += part[state] ?? 0;
  }
  return counts;
}

/** Counts the paused runs in the storage; `undefined` if that takes too long. */
export async function countPaused(
  system: ActorSystem,
  name: string,
  signal: AbortSignal,
): Promise<number | undefined> {
  const services = hostOf(system);
  using limit = timeLimit(services.clock, "count the paused runs", { timeoutMs: COUNT_MS, signal });
  try {
    const search = runSearch(services, name, limit.signal);
    return (await Array.fromAsync(findRuns(search, { paused: true }))).length;
  } catch (error) {
    if (signal.aborted || !limit.signal.aborted) throw error;
    return undefined;
  }
}
