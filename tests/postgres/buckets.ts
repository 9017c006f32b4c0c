/** Tests of buckets that each have a PostgreSQL server of their own. */

import type { BucketOpening, BucketStorage } from "../../lib/services/queue/storage.ts";
import { type LogEntry, loggerOf } from "../../lib/base/platform/logger.ts";
import { skip, test as anyTest } from "../harness.ts";
import { ONE, Opener, OTHER } from "../queue/contract/bucket_storage_contract.ts";
import { postgresPlace } from "../queue/contract/postgres_place.ts";
import { type PostgresProcess, whyNoPostgres } from "./server.ts";

/** Opens a bucket as a node that has declared the first one dead. */
export const SUCCESSOR: Partial<BucketOpening> = { nodeId: OTHER, isGone: (id) => id === ONE };

/** What a test gets. Its buckets are closed for it. */
export interface Buckets {
  readonly server: PostgresProcess;
  /** What the buckets have logged. */
  readonly logged: readonly LogEntry[];
  /** Opens a bucket in the schema "pulsing". */
  open(backendOptions?: object, opening?: Partial<BucketOpening>): Promise<BucketStorage>;
}

/** Registers a test, or skips it loudly. */
export function test(
  name: string,
  body: (buckets: Buckets) => Promise<void>,
  whyNot: string | undefined = whyNoPostgres,
): void {
  if (whyNot !== undefined) return skip(name, whyNot);
  anyTest(name, async () => {
    const place = await postgresPlace();
    await using opener = new Opener(place);
    const { server } = place;
    const logged: LogEntry[] = [];
    const logger = loggerOf((entry) => logged.push(entry));
    const patient = { url: server.url, requestTimeoutMs: 120_000, retryForMs: 120_000 };
    const open: Buckets["open"] = (options, opening) =>
      opener.open({ logger, backendOptions: { ...patient, ...options }, ...opening });
    await body({ server, logged, open });
  }, { needs: ["POSIX signals"] });
}
