/** Stores the appends and commits of many buckets with one statement, and so with one commit. */

import { Batcher } from "../../postgres/batcher.ts";
import type { PostgresClient } from "../../postgres/client.ts";
import { isLockedOut, type RequestFailure } from "../../postgres/failure.ts";
import type { Clock } from "../../world/clock.ts";
import type { RecordBatch } from "../storage.ts";

/** One write to a bucket. It says what the bucket is afterwards, so it may be stored twice. */
export interface BucketWrite {
  readonly id: number;
  readonly claim: number;
  readonly writes: number;
  readonly end: number;
  readonly size: number;
  readonly batch?: RecordBatch;
  readonly commits?: Uint8Array;
}

/** What became of a write. `"refused again"`: an earlier try of it may have been stored. */
export type Outcome = "stored" | "refused" | "refused again";

/** Takes one write of each bucket at a time. */
export type SharedCommits = Batcher<BucketWrite, Outcome | RequestFailure>;

/** One commit is prepared while another one waits for the disk. */
const CONCURRENCY = 2;

/**
 * Makes the shared commits of a holder. A row that another session locks fails only its own write.
 */
export function sharedCommits(client: PostgresClient, holder: string, clock: Clock): SharedCommits {
  return new Batcher<BucketWrite, Outcome | RequestFailure>({
    clock,
    concurrency: CONCURRENCY,
    sizeOf: ({ batch, commits }) => (batch?.bytes ?? commits)?.length ?? 0,
    async run(all, since) {
      try {
        return all.map(await commit(client, holder, all, since));
      } catch (error) {
        if (!isLockedOut(error) || all.length === 1) throw error;
        const free = await unlocked(client, all, since).catch(() => Promise.reject(error));
        const outcomeOf = await commit(client, holder, all.filter(({ id }) => free.has(id)), since);
        return all.map((write) => free.has(write.id) ? outcomeOf(write) : error);
      }
    },
  });
}

async function commit(
  client: PostgresClient,
  holder: string,
  all: readonly BucketWrite[],
  since: number,
): Promise<(write: BucketWrite) => Outcome> {
  const { results: [result], isRepeat } = await client.write([[
    `SELECT ${client.options.schema}.queue_write($1, $2, $3, $4, $5, $6, $7, $8, $9) AS claim`,
    holder,
    ...(["id", "claim", "writes", "end", "size"] as const).map((name) =>
      all.map((write) => write[name])
    ),
    all.map(({ batch }) => batch?.count),
    all.map(({ batch }) => batch?.bytes),
    all.map(({ commits }) => commits),
  ]], since);
  const stored = new Set(result?.rows.map(({ claim }) => claim));
  const refusal = isRepeat ? "refused again" : "refused";
  return ({ claim }) => stored.has(claim) ? "stored" : refusal;
}

/** The ids of the buckets that no other transaction has locked. */
async function unlocked(
  client: PostgresClient,
  all: readonly BucketWrite[],
  since: number,
): Promise<ReadonlySet<unknown>> {
  const { results: [result] } = await client.write([[
    `SELECT id FROM ${client.options.schema}.queue_buckets WHERE id = ANY ($1) FOR UPDATE SKIP LOCKED`,
    all.map(({ id }) => id),
  ]], since);
  return new Set(result?.rows.map(({ id }) => id));
}
