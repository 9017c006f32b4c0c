/** Starts PostgreSQL and PgBouncer, and ends them again. */

import { startSetup } from "./setup.ts";

const setup = await startSetup({ pgbouncer: true });
await setup[Symbol.asyncDispose]();
