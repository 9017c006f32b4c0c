/**
 * The names and settings of a queue's streams, and the checks for streams that others have made.
 *
 * @module
 */

import { DiscardPolicy, RetentionPolicy, type StreamConfig } from "@nats-io/jetstream";
import type { NatsOptions } from "../../nats/options.ts";
import { safeName } from "../bucket_file_path.ts";
import type { BucketOpening } from "../storage.ts";

/** The smallest limits for streams without records, in accounts that require a limit. */
const [MIN_GROUPS_BYTES, MIN_STATE_BYTES] = [1_048_576, 8_388_608];
/** What the commits get in addition, as a share of the limit for records. */
const GROUPS_SHARE = 1 / 64;

/** One stream, as one bucket uses it. */
export interface StreamPlan {
  readonly name: string;
  /** A pattern for the subjects of all buckets. */
  readonly subjects: string;
  /** The subject of this bucket. */
  readonly subject: string;
  readonly holds: "records" | "state" | "commits";
  readonly replicas: number;
  /** Only a stream of records gets this limit unasked. The others do if the account requires one. */
  readonly maxBytes: number | undefined;
}

/** Plans the stream for a bucket's log, or for the commits of its groups. */
export function planStream(
  { queue, bucketId, purpose }: BucketOpening,
  { prefix, replicas, maxBytes }: NatsOptions,
  what: "log" | "groups",
): StreamPlan {
  const name = safeName(queue).replace(".", "="); // NATS splits subjects at dots
  const holds = what === "groups" ? "commits" : purpose ?? "records";
  return {
    name: `${prefix}_${name}_${what}`,
    subjects: `${prefix}.${name}.*.${what}`,
    subject: `${prefix}.${name}.${bucketId}.${what}`,
    holds,
    replicas,
    maxBytes: maxBytes && {
      records: maxBytes,
      state: MIN_STATE_BYTES + maxBytes,
      commits: MIN_GROUPS_BYTES + Math.ceil(maxBytes * GROUPS_SHARE),
    }[holds],
  };
}

/** The settings of a new stream. When it is full it refuses messages instead of dropping any. */
export function configOf(
  { name, subjects, replicas, holds }: StreamPlan,
  maxBytes: number | undefined,
): Partial<StreamConfig> & { readonly name: string } {
  const stream = { name, subjects: [subjects], num_replicas: replicas, allow_direct: true };
  const discard = DiscardPolicy.New;
  return {
    ...stream,
    // Two, since NATS 2.9 drops the oldest message even for one that a full account then refuses.
    ...(holds === "commits" ? { max_msgs_per_subject: 2 } : { discard }),
    ...(maxBytes !== undefined && { max_bytes: maxBytes, discard }),
  };
}

/** What a stream needs before a bucket can use it; `undefined` if it is usable. */
export function missingSetting(plan: StreamPlan, config: StreamConfig): string | undefined {
  if (!config.subjects?.some((pattern) => matches(pattern, plan.subject))) {
    return `the subject "${plan.subjects}"`;
  }
  if (config.retention === RetentionPolicy.Interest) return '"retention" "limits"';
  return config.no_ack ? '"no_ack" turned off' : undefined;
}

/** The settings of a stream that can lose messages which the queue still needs. */
export function riskySettings(plan: StreamPlan, config: StreamConfig): string[] {
  const dropsOld = config.discard === DiscardPolicy.Old;
  return Object.entries({
    max_age: config.max_age > 0,
    max_bytes: dropsOld && config.max_bytes > 0 && plan.maxBytes === undefined,
    max_msgs: dropsOld && config.max_msgs > 0,
    max_msgs_per_subject: plan.holds !== "commits" && config.max_msgs_per_subject > 0,
    num_replicas: config.num_replicas < plan.replicas,
    storage: config.storage === "memory",
  }).filter(([, isRisky]) => isRisky).map(([name]) => name);
}

function matches(pattern: string, subject: string): boolean {
  const [wanted, tokens] = [pattern.split("."), subject.split(".")];
  const fits = wanted.at(-1) === ">"
    ? tokens.length >= wanted.length
    : tokens.length === wanted.length;
  return fits && wanted.every((token, index) => ["*", ">", tokens[index]].includes(token));
}
