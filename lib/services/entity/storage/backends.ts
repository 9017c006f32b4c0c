/**
 * Resolves the option `backend` of an entity class to the function that opens its storage. The
 * backends for SQLite, NATS and PostgreSQL are loaded when they are first used.
 *
 * @module
 */

import { LateModule } from "../../../base/platform/late_module.ts";
import type { EntityDefinition } from "../entity_types.ts";
import type { EntityBackend } from "./entity_storage.ts";

const sqlite = new LateModule(() => import("./sqlite/storage.ts"));
const nats = new LateModule(() => import("./nats/storage.ts"));
const postgres = new LateModule(() => import("./postgres/storage.ts"));

/** Returns the backend for a value of the option `backend`. */
export async function backendOf(
  option: Exclude<EntityDefinition["backend"], "memory">,
): Promise<EntityBackend> {
  if (option === "sqlite") return (await sqlite.load()).openSqliteStorage;
  if (option === "nats") return (await nats.load()).openNatsStorage;
  if (option === "postgres") return (await postgres.load()).openPostgresStorage;
  return option;
}
