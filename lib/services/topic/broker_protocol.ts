/**
 * What the broker of a topic and its sessions agree on: where the broker is, what they send each
 * other, and the errors.
 *
 * Each node has one session for each topic that it uses, for all its writers and readers:
 *
 * ```text
 * session                                 broker
 *     | -- attach(readers) --------------> |  knows the session and its readers
 *     | -- publish(batches) -------------> |  answers when it has the messages
 *     | <--------- Delivery of batches --- |  goes to each session with readers
 *     | -- progress ---------------------> |  what the readers have handled, or failed to handle
 *     | <-------- Delivery of outcomes --- |  for publishers that wait for readers
 * ```
 *
 * The publisher encodes messages once, and they travel in batches. The broker never decodes them.
 */

import type { NodeId } from "../../base/address.ts";
import type { ActorContext } from "../../actors/system/actor_system.ts";
import type { PublishMode } from "../../base/contracts/topics.ts";
import { md5Hex } from "../hosting/md5.ts";
import {
  type ErrorKind,
  isPulsingError,
  type PulsingError,
  PulsingRuntimeError,
} from "../../base/errors.ts";

/** What a roster asks a session. The answer is a boolean; see `broker/roster.ts`. */
export const HAS_READERS = "has-readers";

/** A batch of messages, as a session publishes it. */
export interface PublishedBatch {
  /** The number of the first message among all messages of the session, from 1 on. */
  readonly seq: number;
  readonly count: number;
  /** The encoded messages, see `hosting/batch_format.ts`. */
  readonly bytes: Uint8Array;
  /**
   * The id of the writer, if a reader may have the same one. That reader does not get the batch.
   */
  readonly writerId?: string;
  /** The messages whose publishers wait for readers: their index in the batch, and their mode. */
  readonly awaited?: readonly (readonly [index: number, mode: PublishMode])[];
  /**
   * Set if the batch is sent again: how long ago a broker first accepted it, in milliseconds.
   * Readers that have started since then get only its `awaited` messages.
   */
  readonly ageMs?: number;
}

/** A batch, as the broker sends it to readers. */
export interface BrokerBatch extends PublishedBatch {
  /** The position of the first message. A broker numbers its messages from 0 on, without gaps. */
  readonly at: number;
  /** The session that published the batch. */
  readonly from: string;
}

/** A reader, as its session describes it to the broker. */
export interface ReaderEntry {
  /** Identifies the reader. Several readers may have the same `readerId`. */
  readonly key: string;
  readonly readerId: string;
  /** The maximum number of messages that wait for the reader. */
  readonly capacity: number;
  /** The position up to which the reader has handled everything; absent for a new one. */
  readonly handled?: number;
}

/** What a session knows of its last broker. */
export interface FormerBroker {
  readonly broker: string;
  /** The position up to which the session has received everything. */
  readonly received: number;
  /** How many sessions with readers that broker had; 0 if unknown. */
  readonly listeners: number;
}

/** What a session sends when it attaches to a broker. */
export interface Attachment<Receiver> {
  readonly session: string;
  /** The actor that receives each {@link Delivery}. */
  readonly desk: Receiver;
  readonly nodeId: NodeId;
  readonly readers: readonly ReaderEntry[];
  /** The broker to which the session was attached before. */
  readonly before?: FormerBroker;
}

/** The answer to an attached session. */
export interface Attached {
  /** The id of the broker. */
  readonly broker: string;
  /** The position of the next message that the session will receive. */
  readonly next: number;
  /** The position from which on new readers get all messages. */
  readonly end: number;
  /** How many messages the broker has dropped while it waited for this session; absent: none. */
  readonly missed?: number;
}

/** What happened to a published batch. */
export interface BatchResult {
  /** The position behind its last message. */
  readonly end: number;
  readonly subscriberCount: number;
  /** The ids of the readers that had no room for it. */
  readonly full: readonly string[];
}

/** The answer to published batches. */
export interface PublishReply {
  /** The results of the first batches. The others were not accepted, since no reader has room. */
  readonly results: readonly BatchResult[];
  /**
   * The position up to which the session need not keep its messages. It keeps the later ones to
   * send them again if the broker is lost.
   */
  readonly settled: number;
  /** How many sessions have readers. */
  readonly listeners: number;
}

/** What readers did with a message whose publisher waits. */
export interface Outcome {
  readonly seq: number;
  readonly subscriberCount: number;
  readonly delivered: number;
  readonly failedSubscribers: readonly string[];
}

/**
 * Why the broker has removed a reader: it had no room for several messages in a row, it failed to
 * handle several in a row, or its node cannot accept a delivery, such as one that is too large.
 */
export type EvictionCause = "no-room" | "failures" | "refused";

/** A reader that was evicted. */
export interface Eviction {
  readonly key: string;
  readonly cause: EvictionCause;
  /** The position from which on the reader gets no messages. */
  readonly at: number;
}

/** What one reader has handled. */
export interface ReaderProgress {
  readonly key: string;
  /** The position up to which the reader has handled everything. */
  readonly handled: number;
  /** The positions of messages that it failed to handle. Only those whose publishers wait. */
  readonly failed: readonly number[];
}

/** What a broker sends to a session, for all its readers and writers. */
export interface Delivery {
  readonly broker: string;
  /** The position behind the last message that the delivery covers. */
  readonly end: number;
  readonly batches: readonly BrokerBatch[];
  readonly missed: readonly MissedBatch[];
  readonly outcomes: readonly Outcome[];
  readonly evicted: readonly Eviction[];
  /** How many sessions with readers the broker has. */
  readonly listeners: number;
  /** Whether the broker stops after this delivery, since another node owns the topic. */
  readonly isLast: boolean;
  /** In the last delivery: see {@link PublishReply.settled}. */
  readonly settled?: number;
  /** The next broker. The session may not know its node yet. */
  readonly successor?: ActorContext["self"];
}

/** A batch that a reader had no room for. */
export interface MissedBatch {
  readonly at: number;
  readonly count: number;
  readonly key: string;
}

/** What the readers of a session have handled. */
export interface Progress {
  /** The position up to which all readers but those in `others` have handled everything. */
  readonly handled: number;
  /** The readers that are behind that position, have failures to report, or were stopped. */
  readonly others: readonly ReaderProgress[];
}

/** Names of topics that fit into the path of an actor. */
const PLAIN = /^[\p{L}\p{N}_-]{1,15}$/u;

/** The errors for a message that can never be sent: it is too large, or cannot be encoded. */
const REFUSALS: ReadonlySet<ErrorKind> = new Set<ErrorKind>(["limit-exceeded", "not-encodable"]);

/** The other errors that only the sender can prevent: an unsupported value, or a closed writer. */
const MISUSES: ReadonlySet<ErrorKind> = new Set<ErrorKind>(["unsupported", "stream-closed"]);

/** The key whose hash decides which node has the broker. */
export function topicKey(topic: string): string {
  return `topic:${topic}`;
}

/** The path of the broker. Works for any name of a topic: unusual ones are hashed. */
export function brokerPath(topic: string): string {
  if (PLAIN.test(topic)) return `topics/${topic}`;
  return `topics/hashed/${md5Hex(topic)}`;
}

/** Another node owns the topic. */
export function notOwner(topic: string, nodeId: NodeId): PulsingRuntimeError {
  return new PulsingRuntimeError(`Cannot serve topic "${topic}": it belongs to node ${nodeId}`, {
    kind: "not-owner",
    retryable: true,
    nodeId,
  });
}

/** The broker does not know the session: it has removed it, or is a new broker. */
export function notAttached(topic: string): PulsingRuntimeError {
  return new PulsingRuntimeError(`Cannot serve topic "${topic}": the session is not attached`, {
    kind: "no-instance",
    retryable: true,
  });
}

/** The broker to which a session was attached has stopped. */
export function brokerEnded(topic: string): PulsingRuntimeError {
  const state = "it has stopped, and another broker takes over";
  return new PulsingRuntimeError(`Cannot use broker of topic "${topic}": ${state}`, {
    kind: "no-instance",
    retryable: true,
  });
}

/** The system is shut down. */
export function shutDown(topic: string): PulsingRuntimeError {
  return new PulsingRuntimeError(`Cannot use topic "${topic}": the system is shut down`, {
    kind: "shutdown",
  });
}

/** Whether a message was refused for its content, so that another try fails as well. */
export function isRefusal(error: unknown): error is PulsingError {
  return isPulsingError(error) && !error.retryable && REFUSALS.has(error.kind);
}

/**
 * Whether a publish has failed because of its message, its options or the pace of its sender. Wrong
 * options give a plain `TypeError` or `RangeError`, and too fast a sender a retryable
 * `"limit-exceeded"`.
 */
export function isSendersFault(error: unknown): boolean {
  return !isPulsingError(error) || REFUSALS.has(error.kind) || MISUSES.has(error.kind);
}
