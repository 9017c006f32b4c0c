/** A PostgreSQL server as the place of buckets. */

import { openPostgresBucket } from "../../../lib/services/queue/postgres/storage.ts";
import { PgBouncerProcess, PostgresProcess, type Settings } from "../../postgres/server.ts";
import type { StoragePlace } from "./bucket_storage_contract.ts";

/** On a busy machine a test may stand still for longer than a sign of life usually lasts. */
const PATIENT_MS = 120_000;

/** A place with its server. */
export interface PostgresPlace extends StoragePlace {
  readonly server: PostgresProcess;
}

/** Starts a server, which ends with the place. */
export async function postgresPlace(
  route: "direct" | "PgBouncer" = "direct",
  settings: Settings = {},
): Promise<PostgresPlace> {
  await using stack = new AsyncDisposableStack();
  const server = stack.use(await PostgresProcess.start(settings));
  const { url } = route === "direct" ? server : stack.use(await PgBouncerProcess.start(server));
  const owned = stack.move();
  return {
    server,
    backend: (opening) => openPostgresBucket(opening, PATIENT_MS),
    opening: { backendOptions: { url, schema: 'a "b".$$', requestTimeoutMs: PATIENT_MS } },
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}
