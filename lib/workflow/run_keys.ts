/**
 * Lists the runs of a workflow by their state.
 *
 * @module
 */

import type { EntityKey } from "../actor/entity_context.ts";
import { SLOTS_KEY, WORKFLOW_PREFIX } from "../entity/key.ts";
import type { EntityManagement } from "../entity/backup/entity_management.ts";
import { storedStateReader } from "../entity/workflow_support.ts";
import { checkOption, oneOf } from "../options.ts";
import type { ServiceHost } from "../system/services/service_host.ts";
import type { RunKeysOptions } from "./workflow_types.ts";

const STATE = oneOf("not-started", "queued", "running", "waiting", "done", "failed", "cancelled");
/** Records that are read at a time. */
const BATCH = 64;

/** Lists the ids. For a `state`, it reads each run's record at its owner, without waking the run. */
export async function* runKeys(
  { name, runs, services }: { name: string; runs: EntityManagement; services: ServiceHost },
  { state, ...options }: RunKeysOptions,
): AsyncGenerator<EntityKey> {
  const keys = withoutLimiter(runs.keys(options));
  if (state === undefined) return yield* keys;
  checkOption("keys", "state", state, STATE);
  const readSummary = storedStateReader(services, WORKFLOW_PREFIX + name, options.signal);
  const ifInState = async (key: EntityKey) =>
    Object(await readSummary(key)).state === state ? [key] : [];
  const batch: EntityKey[] = [];
  const matching = async () => (await Promise.all(batch.splice(0).map(ifInState))).flat();
  for await (const key of keys) {
    batch.push(key);
    if (batch.length === BATCH) yield* await matching();
  }
  yield* await matching();
}

async function* withoutLimiter(keys: AsyncIterable<EntityKey>): AsyncGenerator<EntityKey> {
  for await (const key of keys) if (key !== SLOTS_KEY) yield key;
}
