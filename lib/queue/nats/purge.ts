/**
 * Deletes the oldest messages of one bucket from a stream that several buckets share.
 *
 * When a replica on NATS 2.9.10 restarts, it replays recent purges without their subject and their
 * bound, and so empties the whole stream. There, messages are deleted one by one.
 *
 * @module
 */

import { asError } from "../../errors.ts";
import type { Entry } from "./message_header.ts";
import type { StreamClient } from "./stream_client.ts";

/** The most messages that one call deletes one by one. Puts and reads of the bucket wait for it. */
const MAX_DELETIONS = 1_024;

/**
 * Deletes the bucket's messages before a sequence number, oldest first.
 *
 * @returns The oldest message that is left, if there were too many for one call.
 */
export async function purge(stream: StreamClient, before: number): Promise<Entry | undefined> {
  if (before <= 1) return undefined; // the server would take that for "everything"
  if (await stream.run(() => purgeIfSafe(stream, before))) return undefined;
  for (let [from, deleted] = [1, 0];; deleted++) {
    const entry = (await stream.run(() => stream.next(from, "leader")))?.entry;
    if (entry === undefined || entry.sequence >= before) return undefined;
    if (deleted === MAX_DELETIONS) return entry;
    await stream.run(() => deleteMessage(stream, entry.sequence));
    from = entry.sequence + 1;
  }
}

async function purgeIfSafe(stream: StreamClient, before: number): Promise<boolean> {
  const { client, plan } = stream;
  if (client.mayBeOldCluster && (await stream.info()).config.num_replicas > 1) return false;
  await client.manager.streams.purge(plan.name, { filter: plan.subject, seq: before });
  return true;
}

async function deleteMessage({ client, plan }: StreamClient, sequence: number): Promise<void> {
  try {
    await client.manager.streams.deleteMessage(plan.name, sequence, false); // without overwriting
  } catch (error) {
    // An earlier try, whose answer was lost, may have deleted it.
    if (!/sequence \d+ not found|no message found/.test(asError(error).message)) throw error;
  }
}
