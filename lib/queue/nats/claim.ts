/**
 * Takes over a bucket on a NATS server, so that the server refuses its former owner.
 *
 * Each bucket has two subjects: one for its records, one for the commits of its groups. Every
 * message names the sequence number that must be the last one of its subject. So after the new
 * owner has written one message to a subject, the server refuses the next message of the former
 * owner.
 *
 * ```text
 * sequence   writer         expected last
 *       41   node A                    40    stored
 *       42   node B: claim             41    stored; node B owns the bucket
 *        -   node A                    41    refused: the last message is 42
 *       43   node B                    42    stored
 * ```
 *
 * A node that is not known to be gone keeps its bucket for as long as its connection is alive. To
 * show that, it answers requests on a subject of its own.
 *
 * @module
 */

import { nuid } from "@nats-io/transport-node";
import { safeName } from "../bucket_path.ts";
import type { BucketOpening } from "../storage.ts";
import { storageError } from "../storage_error.ts";
import { decodeCommits } from "./commits.ts";
import { endOf, type Entry, nodeOf } from "./message_header.ts";
import type { NatsOptions } from "./options.ts";
import type { Message, NatsServer } from "./server.ts";
import { NatsSubject } from "./subject.ts";

/** How often to try to take over a subject to which its former owner still writes. */
const MAX_CLAIMS = 100;

/** The subjects of a bucket that this node has taken over. */
export interface ClaimedSubjects {
  readonly server: NatsServer;
  readonly log: NatsSubject;
  readonly groups: NatsSubject;
  /** How far each group has committed. */
  readonly committed: ReadonlyMap<string, number>;
}

/**
 * Takes over the subjects of a bucket. Creates the streams of its queue if there are none.
 *
 * @throws {PulsingRuntimeError} kind `"storage-in-use"`: a node that may be alive has the bucket
 * open.
 */
export async function claimSubjects(
  server: NatsServer,
  opening: BucketOpening,
  options: NatsOptions,
): Promise<ClaimedSubjects> {
  const { prefix } = options;
  const writer = `${opening.nodeId}.${nuid.next()}`;
  const subjectOf = async (what: "log" | "groups") => {
    const names = namesOf(opening, prefix, what);
    await server.ensure({ ...options, ...names, name: names.stream, what });
    return new NatsSubject({ ...names, server, writer, clock: opening.clock });
  };
  server.hold(`${prefix}.hold.${writer}`);
  const log = await subjectOf("log");
  await claim(log, opening, async ({ entry }) => {
    await expectFree(server, opening, prefix, entry);
    return new Uint8Array();
  });
  const groups = await subjectOf("groups");
  const commits = await claim(groups, opening, ({ bytes }) => Promise.resolve(bytes));
  return { server, log, groups, committed: decodeCommits(commits) };
}

/** The stream that all buckets of a queue share, and the subject of one bucket. */
function namesOf({ queue, bucketId }: BucketOpening, prefix: string, what: "log" | "groups") {
  const name = safeName(queue).replace(".", "="); // NATS splits subjects at dots
  return {
    stream: `${prefix}_${name}_${what}`,
    subjects: `${prefix}.${name}.*.${what}`,
    subject: `${prefix}.${name}.${bucketId}.${what}`,
  };
}

/**
 * Writes a message behind the last one of a subject. From then on the former writer is refused.
 *
 * @param contentOf Returns what to write, given the last message.
 * @returns What was written.
 */
async function claim(
  subject: NatsSubject,
  opening: BucketOpening,
  contentOf: (last: Message) => Promise<Uint8Array>,
): Promise<Uint8Array> {
  for (let tries = 0; tries < MAX_CLAIMS; tries++) {
    const last = await subject.fetchLast();
    const bytes = last === undefined ? new Uint8Array() : await contentOf(last);
    if (await subject.publish(endOf(subject.last), 0, bytes) === "stored") return bytes;
  }
  throw storageError("open", opening, {
    kind: "storage-in-use",
    retryable: true,
    state: "others write to it all the time, end them first",
  });
}

/** Checks that the last writer is this node, is gone, or has closed its connection. */
async function expectFree(
  server: NatsServer,
  { queue, bucketId, nodeId, isGone }: BucketOpening,
  prefix: string,
  last: Entry,
): Promise<void> {
  const holder = nodeOf(last);
  if (holder === nodeId || isGone(holder)) return;
  if (!await server.isHeld(`${prefix}.hold.${last.writer}`)) return;
  throw storageError("open", { queue, bucketId }, {
    kind: "storage-in-use",
    retryable: true,
    nodeId: holder,
    state: `node "${holder}" has it open, shut it down or join its cluster`,
  });
}
