/** Stores the appends and commits of many buckets with one statement, and so with one commit. */

import { Batcher } from "../../postgres/batcher.ts";
import type { PostgresClient } from "../../postgres/client.ts";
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
export type SharedCommits = Batcher<BucketWrite, Outcome>;

/** One commit is prepared while another one waits for the disk. */
const CONCURRENCY = 2;

/** Makes the shared commits of a holder. */
export function sharedCommits(client: PostgresClient, holder: string, clock: Clock): SharedCommits {
  const { schema } = client.options;
  const sql = `SELECT ${schema}.queue_write($1, $2, $3, $4, $5, $6, $7, $8, $9) AS claim`;
  return new Batcher({
    clock,
    concurrency: CONCURRENCY,
    sizeOf: ({ batch, commits }) => (batch?.bytes ?? commits)?.length ?? 0,
    async run(all, since) {
      const { results: [result], isRepeat } = await client.write([[
        sql,
        holder,
        ...(["id", "claim", "writes", "end", "size"] as const).map((name) =>
          all.map((write) => write[name])
        ),
        all.map(({ batch }) => batch?.count),
        all.map(({ batch }) => batch?.bytes),
        all.map(({ commits }) => commits),
      ]], since);
      const stored = new Set(result?.rows.map(({ claim }) => claim));
      return all.map(({ claim }) =>
        stored.has(claim) ? "stored" : isRepeat ? "refused again" : "refused"
      );
    },
  });
}
