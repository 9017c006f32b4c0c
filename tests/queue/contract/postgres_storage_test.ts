/** The backend "postgres" passes the tests of all storages. `check postgres` adds PgBouncer. */

import { skip } from "../../harness.ts";
import { whyNoPostgres } from "../../postgres/server.ts";
import { bucketStorageContract } from "./bucket_storage_contract.ts";
import { postgresPlace } from "./postgres_place.ts";
import { storageUpkeepContract } from "./storage_upkeep_contract.ts";

if (whyNoPostgres !== undefined) skip("postgres", whyNoPostgres);
else {
  bucketStorageContract("postgres", postgresPlace);
  storageUpkeepContract("postgres", postgresPlace);
}
