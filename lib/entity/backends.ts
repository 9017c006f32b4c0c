/** The backends of entities. Those that need a database are loaded when they are first used. */

import { LateModule } from "../world/late_module.ts";
import type { EntityDefinition } from "./entity_types.ts";
import { MemoryStorage } from "./memory_storage.ts";
import type { EntityBackend } from "./storage.ts";

const sqlite = new LateModule(() => import("./sqlite/storage.ts"));
const nats = new LateModule(() => import("./nats/storage.ts"));

/** The backend that the option of this name means. */
export async function backendOf(option: EntityDefinition["backend"]): Promise<EntityBackend> {
  if (option === "sqlite") return (await sqlite.load()).openSqliteStorage;
  if (option === "nats") return (await nats.load()).openNatsStorage;
  return option === "memory" ? () => new MemoryStorage() : option;
}
