/** Checks the options with which users open queues. */

import { MAX_BUCKETS } from "../../base/fixed_limits.ts";
import {
  abortSignal,
  anything,
  boolean,
  type Check,
  check,
  checkOption,
  checkOptions,
  integer,
  isText,
  list,
  nonEmptyText,
  object,
  oneOf,
  type OptionTable,
  readOptions,
  text,
} from "../../base/options.ts";
import type {
  QueueReadOptions,
  QueueRetention,
  QueueWriteOptions,
} from "../../base/contracts/queue_options.ts";
import { listBackends } from "./backends.ts";
import type { QueueDefinition } from "./definition.ts";

/** The name of a group. */
export const GROUP: Check<string> = check(
  'a name that does not begin with "$"',
  (name) => isText(name) && /^[^$]/.test(name),
);

/** Readers and workers take the options of a writer, so that all can use one object. */
export const WRITE_OPTIONS: OptionTable<QueueWriteOptions> = {
  backend: check("a name, pass the backend itself to registerBackend", isText),
  storagePath: text,
  durability: oneOf("flush", "always"),
  backendOptions: object,
  bucketColumn: nonEmptyText,
  numBuckets: integer(1, MAX_BUCKETS),
  batchSize: integer(1),
  retention: object,
  signal: abortSignal,
};

const READ_OPTIONS: OptionTable<QueueReadOptions> = {
  ...WRITE_OPTIONS,
  bucketId: anything,
  bucketIds: list,
  rank: anything,
  worldSize: integer(1),
  group: GROUP,
  attempts: anything, // see `leaseTermsOf`
  leaseMs: anything,
};

const RETENTION: OptionTable<QueueRetention> = {
  maxAgeMs: integer(1),
  maxBytes: integer(1),
  groupIdleMs: integer(1),
  queueIdleMs: integer(1),
  deleteConsumed: boolean,
};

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
  const { batchSize = BATCH_SIZE } = readOptions(`queue "${queue}"`, options, WRITE_OPTIONS);
  return { definition: { ...definitionIn(queue, options), isWritten: true }, batchSize };
}

/** Checks the options of a reader, as far as possible before the number of buckets is known. */
export function resolveReadOptions(queue: string, options: QueueReadOptions): QueueDefinition {
  const what = `queue "${queue}"`;
  const { numBuckets, bucketId, bucketIds, rank, worldSize, group } = readOptions(
    what,
    options,
    READ_OPTIONS,
  );
  for (const one of [...bucketId === undefined ? [] : [bucketId], ...bucketIds ?? []]) {
    checkOption(what, "bucketId", one, integer(0, (numBuckets ?? MAX_BUCKETS) - 1));
  }
  if ((rank === undefined) !== (worldSize === undefined)) {
    throw new RangeError(`Cannot open queue "${queue}": "rank" and "worldSize" need each other`);
  }
  if (worldSize !== undefined) checkOption(what, "rank", rank, integer(0, worldSize - 1));
  const choices = Object.entries({ bucketId, bucketIds, rank, group })
    .flatMap(([name, value]) => value === undefined ? [] : [`"${name}"`]);
  if (choices.length > 1) {
    throw new TypeError(`Cannot open queue "${queue}" with ${choices.join(" and ")}: choose one`);
  }
  return definitionIn(queue, options);
}

/** What options that have passed their table say of the queue. */
export function definitionIn(queue: string, options: QueueWriteOptions): QueueDefinition {
  const { storagePath, durability, backendOptions, bucketColumn, numBuckets } = options;
  checkOptions(`the retention of queue "${queue}"`, options.retention, RETENTION);
  // A folder is only of use for files, so naming one selects "sqlite".
  const { backend = storagePath === undefined ? undefined : "sqlite" } = options;
  if (backend !== undefined && !listBackends().includes(backend)) {
    const known = listBackends().join(", ");
    throw new TypeError(
      `Cannot open queue "${queue}" with backend "${backend}": Unknown backend, known are ` +
        `${known}; call registerBackend on every node`,
    );
  }
  const all = { backend, storagePath, durability, backendOptions, bucketColumn, numBuckets };
  return Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined));
}
