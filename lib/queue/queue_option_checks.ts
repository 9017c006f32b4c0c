/**
 * Checks the options with which users open queues.
 *
 * @module
 */

import { MAX_BUCKETS } from "../fixed_limits.ts";
import { checkNames } from "../options.ts";
import type {
  QueueReadOptions,
  QueueRetention,
  QueueStorageOptions,
  QueueWriteOptions,
} from "../contracts/queues.ts";
import { listBackends } from "./backends.ts";
import type { QueueDefinition } from "./definition.ts";
import { RETENTION_LIMITS } from "./upkeep/stored_retention.ts";

const STORAGE_NAMES: readonly (keyof QueueStorageOptions)[] = [
  "backend",
  "storagePath",
  "durability",
  "backendOptions",
];
/** The options of a writer. */
export const WRITE_NAME_LIST: readonly (keyof QueueWriteOptions)[] = [
  ...STORAGE_NAMES,
  "bucketColumn",
  "numBuckets",
  "batchSize",
  "retention",
  "signal",
];
const WRITE_NAMES: ReadonlySet<string> = new Set(WRITE_NAME_LIST);
/** A reader takes the options of a writer, so that both can use one object. */
const READ_NAMES: ReadonlySet<string> = new Set<keyof QueueReadOptions>([
  ...WRITE_NAME_LIST,
  "bucketId",
  "bucketIds",
  "rank",
  "worldSize",
  "group",
  "attempts",
  "leaseMs",
]);
const RETENTION_NAMES: ReadonlySet<string> = new Set([...RETENTION_LIMITS, "deleteConsumed"]);

/** The default of `batchSize`. */
const BATCH_SIZE = 100;

/** @throws {TypeError} The name is empty, or not a string. */
export function checkQueueName(queue: unknown): void {
  if (typeof queue === "string" && queue !== "") return;
  throw new TypeError(`Cannot open queue "${String(queue)}": expected a name`);
}

/**
 * Checks the options of a writer.
 *
 * @returns The definition to request, and how many records may travel together.
 */
export function resolveWriteOptions(
  queue: string,
  options: QueueWriteOptions,
): { readonly definition: QueueDefinition; readonly batchSize: number } {
  checkNames(`queue "${queue}"`, options, WRITE_NAMES);
  const definition: QueueDefinition = { ...definitionIn(queue, options), isWritten: true };
  return { definition, batchSize: options.batchSize ?? BATCH_SIZE };
}

/** Checks the options of a reader, as far as possible before the number of buckets is known. */
export function resolveReadOptions(queue: string, options: QueueReadOptions): QueueDefinition {
  checkNames(`queue "${queue}"`, options, READ_NAMES);
  const definition = definitionIn(queue, options);
  const { numBuckets, bucketId, bucketIds, rank, worldSize, group } = options;
  const last = (numBuckets ?? MAX_BUCKETS) - 1;
  if (bucketIds !== undefined && !Array.isArray(bucketIds)) {
    throw wrong(queue, "bucketIds", bucketIds, "a list");
  }
  for (const one of [...bucketId === undefined ? [] : [bucketId], ...bucketIds ?? []]) {
    checkInteger(queue, "bucketId", one, 0, last);
  }
  if ((rank === undefined) !== (worldSize === undefined)) {
    throw new RangeError(`Cannot open queue "${queue}": "rank" and "worldSize" need each other`);
  }
  if (worldSize !== undefined) {
    checkInteger(queue, "worldSize", worldSize, 1, Number.MAX_SAFE_INTEGER);
    checkInteger(queue, "rank", rank, 0, worldSize - 1);
  }
  if (group !== undefined) checkGroup(queue, group);
  const choices = Object.entries({ bucketId, bucketIds, rank, group })
    .flatMap(([name, value]) => value === undefined ? [] : [`"${name}"`]);
  if (choices.length > 1) {
    throw new TypeError(`Cannot open queue "${queue}" with ${choices.join(" and ")}: choose one`);
  }
  return definition;
}

/** Checks the options that writers and readers share, and returns what they say of the queue. */
export function definitionIn(queue: string, options: QueueWriteOptions): QueueDefinition {
  const { bucketColumn, numBuckets, batchSize, signal } = options;
  checkSignal(queue, signal);
  if (options.retention !== undefined) checkRetention(queue, options.retention);
  if (bucketColumn !== undefined && (typeof bucketColumn !== "string" || bucketColumn === "")) {
    throw wrong(queue, "bucketColumn", bucketColumn, "a name");
  }
  if (numBuckets !== undefined) checkInteger(queue, "numBuckets", numBuckets, 1, MAX_BUCKETS);
  if (batchSize !== undefined) {
    checkInteger(queue, "batchSize", batchSize, 1, Number.MAX_SAFE_INTEGER);
  }
  return {
    ...storageOf(queue, options),
    ...(bucketColumn !== undefined && { bucketColumn }),
    ...(numBuckets !== undefined && { numBuckets }),
  };
}

function storageOf(queue: string, options: QueueStorageOptions): QueueStorageOptions {
  const { storagePath, durability, backendOptions } = options;
  // A folder is only of use for files, so naming one selects "sqlite".
  const { backend = storagePath === undefined ? undefined : "sqlite" } = options;
  if (backend !== undefined && typeof backend !== "string") {
    throw wrong(queue, "backend", backend, "a name, pass the backend itself to registerBackend");
  }
  if (backend !== undefined && !listBackends().includes(backend)) {
    const known = listBackends().join(", ");
    throw new TypeError(
      `Cannot open queue "${queue}" with backend "${backend}": Unknown backend, known are ` +
        `${known}; call registerBackend on every node`,
    );
  }
  if (storagePath !== undefined && typeof storagePath !== "string") {
    throw wrong(queue, "storagePath", storagePath, "a path");
  }
  if (durability !== undefined && durability !== "flush" && durability !== "always") {
    throw wrong(queue, "durability", durability, '"flush" or "always"');
  }
  if (backendOptions !== undefined && Object(backendOptions) !== backendOptions) {
    throw wrong(queue, "backendOptions", backendOptions, "an object");
  }
  return {
    ...(backend !== undefined && { backend }),
    ...(storagePath !== undefined && { storagePath }),
    ...(durability !== undefined && { durability }),
    ...(backendOptions !== undefined && { backendOptions }),
  };
}

function checkRetention(queue: string, retention: QueueRetention): void {
  if (Object(retention) !== retention) throw wrong(queue, "retention", retention, "an object");
  checkNames(`the retention of queue "${queue}"`, retention, RETENTION_NAMES);
  for (const name of RETENTION_LIMITS) {
    if (retention[name] !== undefined) {
      checkInteger(queue, name, retention[name], 1, Number.MAX_SAFE_INTEGER);
    }
  }
  const { deleteConsumed = false } = retention;
  if (typeof deleteConsumed !== "boolean") {
    throw wrong(queue, "deleteConsumed", deleteConsumed, "a boolean");
  }
}

function checkSignal(queue: string, signal: unknown): void {
  if (signal === undefined || signal instanceof AbortSignal) return;
  throw wrong(queue, "signal", signal, "an AbortSignal");
}

/** @throws {TypeError} It is not the name of a group. */
export function checkGroup(queue: string, group: unknown): void {
  if (typeof group === "string" && /^[^$]/.test(group)) return;
  throw wrong(queue, "group", group, 'a name that does not begin with "$"');
}

export function checkInteger(
  queue: string,
  name: string,
  value: unknown,
  least: number,
  most: number,
): void {
  if (Number.isSafeInteger(value) && Number(value) >= least && Number(value) <= most) return;
  const range = most === Number.MAX_SAFE_INTEGER ? `from ${least} on` : `from ${least} to ${most}`;
  throw new RangeError(
    `Cannot open queue "${queue}" with "${name}" ${String(value)}: expected an integer ${range}`,
  );
}

function wrong(queue: string, name: string, value: unknown, expected: string): TypeError {
  return new TypeError(
    `Cannot open queue "${queue}" with "${name}" "${String(value)}": expected ${expected}`,
  );
}
