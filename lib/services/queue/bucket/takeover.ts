/**
 * The new owner's side of a bucket's move: it fetches the bucket from the former owners part by
 * part, and builds its own log from the parts. No confirmed record may be lost or stored twice.
 *
 * ```text
 * new owner                               former owner
 *     | -- leave(to, from: 0) ----------------> |  hands over a part, still serves the bucket
 *     | <------------ part: offsets 0 to 99 --- |
 *     | -- leave(to, from: 100) --------------> |  hands over the last part, and refuses all other
 *     | <---- last part: offsets 100 to 149 --- |  calls from here on with "not-owner"
 *     | -- leave(to, from: 150) --------------> |  learns that every record has arrived, and stops
 *     | <-------------------------- nothing --- |  its actor
 *   serves the bucket
 * ```
 *
 * The new owner stores each part before it asks for the next one. If an answer is lost, it asks
 * again. The state of jobs follows the last records, in parts of its own: it no longer changes by
 * then.
 *
 * If the new owner can open the storage itself, as with files on one machine, the former owner only
 * closes it and answers with one part without records.
 */

import type { NodeId } from "../../../base/address.ts";
import type { ServiceHost } from "../../../actors/node/services/service_host.ts";
import { type BucketLog, KnownBatches, type LogPart } from "../bucket_log.ts";
import type { FullDefinition } from "../definition.ts";
import { askUnlessSuspect, retryWhileMember } from "./peer_retries.ts";
import { type Changes, keyAfter } from "../state/typed_rows.ts";
import type { StoredBatch, TableRow } from "../storage.ts";
import type { BucketName } from "../bucket_name.ts";
import { storageError } from "../storage_error.ts";
import type { OpenBucket } from "./open_log.ts";
import { md5Hex } from "../../hosting/md5.ts";
import { HEADER_BYTES, writeHeader } from "../../hosting/batch_format.ts";
import { GroupRows, progressRows } from "../jobs/group_rows.ts";
import { Labels } from "../jobs/labels.ts";
import { MemoryTable } from "../state/bucket_state.ts";

/**
 * A part of a bucket on its way to the new owner.
 *
 * It has no batches if the new owner can open the storage itself.
 */
export interface BucketPart extends LogPart {
  readonly definition: FullDefinition;
  /** Identifies the log. Offsets are only valid within the same log. */
  readonly logId: string;
  /** Rows of the state of jobs. */
  readonly state?: readonly TableRow[];
  /** Whether such rows follow. */
  readonly hasMoreState?: boolean;
}

/** The actor of a bucket on another node. */
export interface FormerOwner {
  /**
   * Asks for the next part.
   *
   * A repeated call does no harm, since the arguments say where to go on.
   *
   * @param to The node that takes the bucket over.
   * @param from The offset up to which that node has the records.
   * @param fromKey The key up to which it has the state of jobs.
   * @returns `undefined` when there are no more records, or the bucket is not open there.
   * @throws {PulsingRuntimeError} kind `"not-owner"`: that node keeps the bucket, since it sees
   * another owner than `to`.
   */
  leave(to: NodeId, from: number, fromKey: string): Promise<BucketPart | undefined>;
}

/**
 * Makes other nodes give up a bucket, and yields what they had of it.
 *
 * Every node is asked for its first part before any part is yielded. Several nodes may have had the
 * same shared storage open, and it can only be opened after all of them have closed it.
 *
 * @param find Finds the actor of the bucket on a node; `undefined` if that node has none.
 * @param likely The node that probably has the bucket.
 * @returns Parts with the node they come from. The next part of a node is asked for when the caller
 * asks for the next value: it must have stored the last one by then.
 * @throws {PulsingRuntimeError} kind `"not-owner"`: a node keeps the bucket. The parts of all other
 * nodes are yielded before.
 */
export async function* takeOver(
  host: ServiceHost,
  find: (nodeId: NodeId) => Promise<FormerOwner | undefined>,
  nodeIds: readonly NodeId[],
  likely: NodeId | undefined,
): AsyncGenerator<readonly [NodeId, BucketPart], void> {
  // A node that is gone, suspected or refuses connections counts as having no actor. The `likely`
  // one is waited for as long as it is only slow.
  const found = await Promise.all(nodeIds.map(async (nodeId) => {
    return [nodeId, await askUnlessSuspect(host, nodeId, () => find(nodeId), likely)] as const;
  }));
  const next = (nodeId: NodeId, owner: FormerOwner | undefined, from: number, fromKey = "") => {
    const ask = async () => await owner?.leave(host.nodeId, from, fromKey);
    // No time limit: that node may have the only copy. The wait ends with `undefined` when it or
    // its actor is gone.
    return retryWhileMember(host, nodeId, ask, Infinity);
  };
  const refusals: unknown[] = [];
  const firsts: (BucketPart | undefined)[] = [];
  for (const [nodeId, owner] of found) {
    const refused = (error: unknown): undefined => {
      refusals.push(error);
    };
    firsts.push(await next(nodeId, owner, 0).catch(refused));
  }
  for (const [index, [nodeId, owner]] of found.entries()) {
    for (let part = firsts[index]; part !== undefined;) {
      yield [nodeId, part];
      part = await next(nodeId, owner, endOf(part), keyAfter(part.state?.at(-1)?.[0] ?? ""));
    }
  }
  if (refusals.length > 0) throw refusals[0];
}

/** The offset behind the last record of a part. */
function endOf({ start, batches }: BucketPart): number {
  const last = batches.at(-1);
  return last === undefined ? start : last.offset + last.count;
}

/**
 * Opens a bucket and adds the records of its former owners.
 *
 * The log continues that of the first node, with the same offsets and commits. Records of further
 * nodes, which there are after a partition, are appended.
 *
 * @param parts The next part is asked for when the last one is stored.
 * @param open Opens a log that begins where a part begins.
 * @returns `undefined` when no node had the bucket open.
 * @throws What `parts` throws, if no other node has given the bucket up.
 */
export async function openFromParts(
  name: BucketName,
  parts: AsyncIterable<readonly [NodeId, BucketPart]>,
  open: (part: BucketPart) => Promise<OpenBucket>,
): Promise<OpenBucket | undefined> {
  let first: NodeId | undefined;
  let bucket: OpenBucket | undefined;
  const known = new KnownBatches();
  const state: Changes = new Map();
  const merged = new Map<NodeId, LogMerger>();
  try {
    for await (const [nodeId, part] of parts) {
      first ??= nodeId;
      // A gap between two parts: the former owner was full meanwhile, and deleted its oldest
      // records. The log begins again behind the gap, so that every record keeps its offset.
      if (nodeId === first && bucket !== undefined && bucket.log.end < part.start) {
        await bucket.log.close();
        bucket = undefined;
      }
      bucket ??= await checkStorage(name, await open(part), part);
      if (nodeId === first) await copyPart(bucket.log, part, state);
      else {
        if (!merged.has(nodeId)) merged.set(nodeId, new LogMerger(bucket.log, known));
        await merged.get(nodeId)?.add(part);
      }
    }
  } catch (error) {
    // The records that were received are nowhere else, so the bucket opens with them. A node that
    // kept its records offers them when it sees the new owner.
    if (bucket === undefined) throw error;
  }
  return bucket;
}

/**
 * Checks that the storage opened here is the one that the former owner had.
 *
 * @throws {PulsingRuntimeError} kind `"storage-failed"`: it has fewer records, so it is another
 * one, for example a folder of the same name on another machine.
 */
async function checkStorage(
  name: BucketName,
  bucket: OpenBucket,
  { start }: BucketPart,
): Promise<OpenBucket> {
  const { end } = bucket.log;
  if (end >= start) return bucket;
  await bucket.log.close();
  throw storageError("open", name, {
    kind: "storage-failed",
    retryable: false,
    state:
      `it had ${start} records, ${end} of them are here: all nodes must reach the same storage`,
  });
}

/**
 * Copies a part into the log.
 *
 * @param state Collects the job state, which is written only once it is complete: with half of it,
 * open jobs would count as finished.
 */
async function copyPart(log: BucketLog, part: BucketPart, state: Changes): Promise<void> {
  // Parts of a shared storage are empty, so this changes only a volatile log.
  for (const batch of part.batches) await log.adopt(batch);
  // The newest group goes first: a commit may drop records that only a missing group still needs.
  for (const [group, offset] of part.groups.toReversed()) await log.commit(group, offset);
  for (const [key, value] of part.state ?? []) state.set(key, value);
  if (!part.hasMoreState) log.state.memory.write(state);
}

/**
 * Merges another node's copy of a volatile bucket into the log here, as after a network partition.
 * Batches that this log has already are skipped.
 *
 * The copy has other offsets, so its commits and leases are ignored: its records are new to all
 * groups. They keep their labels.
 */
export class LogMerger {
  readonly #log: BucketLog;
  readonly #known: KnownBatches;
  readonly #state = new MemoryTable();
  readonly #labels = new Labels(this.#state);
  /** Batches wait for their labels, which come last. The other node keeps them until then. */
  #batches: StoredBatch[] = [];
  #start: number | undefined = undefined;

  constructor(log: BucketLog, known: KnownBatches) {
    this.#log = log;
    this.#known = known;
  }

  /**
   * Takes the parts of one node, in their order. If that node has job state, nothing is appended
   * before the last part. Until then, every part has `hasMoreState`.
   */
  async add({ start, batches, state = [], hasMoreState, logId }: BucketPart): Promise<void> {
    this.#start ??= start;
    this.#batches = this.#batches.concat(batches);
    this.#state.write(new Map(state));
    if (hasMoreState) return;
    const all = [...this.#copiesBefore(this.#start, logId), ...this.#batches.splice(0)];
    const { memory } = this.#log.state;
    const labels = new Labels(memory);
    // It skips the batches whose header the log has, and calls back just before it appends another.
    await this.#log.adoptMissing(all, this.#known, ({ offset, count }, newOffset) => {
      const changes: Changes = new Map();
      for (const label of this.#labels.between(offset, offset + count, count)) {
        labels.add(changes, { ...label, offset: label.offset - offset + newOffset });
      }
      memory.write(changes);
    });
  }

  /**
   * Turns dead letters whose records the other log has deleted into batches, so that none is lost.
   */
  *#copiesBefore(start: number, logId: string): Generator<StoredBatch, void> {
    for (const { group } of progressRows(this.#state).values(Infinity)) {
      const rows = new GroupRows(this.#state, group);
      const sentBack = [...rows.byTime.values(Infinity), ...rows.leases.values(Infinity)]
        .flatMap(({ offset, copy }) => copy === undefined ? [] : [{ offset, ...copy }]);
      for (const { offset, jobId, putAt = 0 } of [...rows.dead.values(Infinity), ...sentBack]) {
        if (offset >= start) continue;
        const record = rows.copyOf(offset);
        const bytes = new Uint8Array(HEADER_BYTES + record.length);
        // A header identifies a batch. This one is the same in every merge, so the letter is added
        // once.
        writeHeader(bytes, Uint8Array.fromHex(md5Hex(logId)), offset, putAt);
        bytes.set(record, HEADER_BYTES);
        const changes: Changes = new Map();
        this.#labels.add(changes, { offset, count: 1, jobId });
        this.#state.write(changes);
        yield { offset, count: 1, bytes };
      }
    }
  }
}
