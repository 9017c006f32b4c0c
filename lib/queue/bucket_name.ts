/**
 * Names a bucket: the key that decides on its owner, and the path of its actor.
 *
 * All nodes must agree on both.
 *
 * @module
 */

import { md5Hex } from "../service/md5.ts";

/** Names of queues that fit into an actor's path, with two characters before them. */
const PLAIN = /^[\w-]{1,62}$/;

/** Ends the name under which a backend logs the state of a queue's jobs. */
export const STATE_SUFFIX = "$state";

/** One bucket of one queue. */
export interface BucketName {
  readonly queue: string;
  readonly bucketId: number;
}

/** The key whose hash decides which node owns the bucket. */
export function bucketKey({ queue, bucketId }: BucketName): string {
  return `${queue}:bucket_${bucketId}`;
}

/** The path of the bucket's actor. Works for any name of a queue: unusual ones are hashed. */
export function bucketActorName({ queue, bucketId }: BucketName): string {
  const segment = PLAIN.test(queue) ? `q-${queue}` : `h-${md5Hex(queue)}`;
  return `queue/${segment}/${bucketId}`;
}
