/**
 * The contract of topics, as programs use them: publish and subscribe.
 *
 * Every reader of a topic gets every message, and the messages of one node in the order in which
 * they were published. A topic has a broker: an actor on a node that all members agree on. It
 * starts with the first writer or reader, and moves when members come and go. Writers and readers
 * find it automatically.
 */

import type { PulsingRuntimeError } from "../errors.ts";

/**
 * What `publish` waits for. Without readers every mode succeeds at once.
 *
 * - `"fire-and-forget"`: until the broker has the message. You need not await `publish`: a
 *   timeout or a shutdown is logged, and its rejection counts as handled. A mistake of the sender,
 *   such as a value that cannot be encoded, is an ordinary rejection.
 * - `"best-effort"`: until all readers have handled the message or failed. At the timeout it
 *   resolves, and late readers count as failed. If the broker does not answer at all, it rejects
 *   half a second after the timeout.
 * - `"wait-all"`: until all readers have handled the message or failed. At the timeout it rejects.
 *   Do not await it in a callback of the same topic: it would wait for that callback.
 * - `"wait-any"`: until one reader has handled the message, or all have failed. At the timeout it
 *   rejects.
 *
 * This includes the readers that are still on their way to a new broker, after a node has joined,
 * left or died.
 *
 * @category Topics
 */
export type PublishMode = "fire-and-forget" | "best-effort" | "wait-all" | "wait-any";

/**
 * Options to publish one message.
 *
 * @category Topics
 */
export interface PublishOptions {
  /**
   * What to wait for.
   *
   * @default "fire-and-forget"
   */
  readonly mode?: PublishMode;
  /**
   * The longest wait, in milliseconds, including the search for a broker.
   *
   * @default 30_000
   */
  readonly timeoutMs?: number | undefined;
  /** Ends the wait. Readers may still get the message. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * What became of a published message.
 *
 * @category Topics
 */
export interface PublishResult {
  /**
   * `false` if the mode waits for readers and every one of them has failed. It is `true` without
   * readers, so only `delivered` shows that the message was handled.
   */
  readonly success: boolean;
  /** Readers that handled the message; with `"fire-and-forget"`, those that it was sent to. */
  readonly delivered: number;
  /**
   * Readers that had no room for the message, failed to handle it, or were lost.
   *
   * With `"best-effort"` late readers count as well.
   */
  readonly failed: number;
  /** All readers; with `"fire-and-forget"`, those that had reached the broker. */
  readonly subscriberCount: number;
  /** The ids of the failed readers. */
  readonly failedSubscribers: readonly string[];
}

/**
 * What the broker of a topic has counted since it started.
 *
 * @category Topics
 */
export interface TopicStats {
  /** The name of the topic. */
  readonly topic: string;
  /** Readers at the moment. */
  readonly subscriberCount: number;
  /** Published messages. */
  readonly totalPublished: number;
  /** Messages sent to readers, counted once for each reader. */
  readonly totalDelivered: number;
  /** Messages that a reader had no room for or failed to handle. */
  readonly totalFailed: number;
}

/**
 * How long to wait for the broker of a topic.
 *
 * @category Topics
 */
export interface TopicWaitOptions {
  /**
   * The longest wait, in milliseconds.
   *
   * @default Infinity
   */
  readonly timeoutMs?: number | undefined;
  /** Ends the wait, which then rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Options to open a topic for publishing.
 *
 * @category Topics
 */
export interface TopicWriteOptions {
  /**
   * The id of the writer. A reader with the same id does not get its messages.
   *
   * @default "writer_" and 8 hex digits
   */
  readonly writerId?: string;
}

/**
 * Options to open a topic for reading.
 *
 * @category Topics
 */
export interface TopicReadOptions {
  /**
   * The id of the reader in results. Readers with equal ids each still get every message.
   *
   * @default "reader_" and 8 hex digits
   */
  readonly readerId?: string;
  /**
   * Messages that may wait for this reader, in its outbox. 64 MiB of messages fill it as well.
   *
   * While the outbox is full the reader misses what is published. Each missed message counts as
   * failed for this reader.
   *
   * @default 16_384
   */
  readonly outboxCapacity?: number;
  /**
   * Stops the reader for good. Its loops then throw the signal's reason, and so does `start`.
   *
   * A reader does not end with the call that has opened it, unless this is `context().signal`.
   *
   * At a shutdown, the loops of a reader with a signal throw a retryable `"shutdown"` error. Those
   * of other readers just end.
   */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Publishes messages to a topic.
 *
 * The messages of all writers of one node arrive in the order in which they were published. Once
 * `publish` has taken a message, a lost broker does not lose it: the writer's node keeps a copy
 * until the readers have handled it, and publishes it again if necessary. Readers drop duplicates.
 *
 * @typeParam T The type of the messages.
 * @category Topics
 */
export interface TopicWriter<T = unknown> extends AsyncDisposable {
  /** The name of the topic. */
  readonly topic: string;
  /** The id of the writer. */
  readonly writerId: string;
  /**
   * Publishes a message.
   *
   * The message is encoded at the call, so later changes to it have no effect. `publish` waits
   * while there is no broker. While all readers have a full outbox, it waits for the fastest of
   * them, for up to a second.
   *
   * @param message Any value that can be encoded. References to actors cannot.
   * @param options What to wait for, and how long.
   * @returns How many readers got it.
   * @throws {PulsingTimeoutError} The timeout has passed. Readers may still get the message.
   * @throws {PulsingRuntimeError} In every mode. Kind `"not-encodable"`. Kind `"limit-exceeded"`,
   * retryable: about a million messages of this node wait to be published, or 64 MiB of them.
   */
  publish(message: T, options?: PublishOptions): Promise<PublishResult>;
  /** Asks the broker what it has counted. */
  stats(options?: TopicWaitOptions): Promise<TopicStats>;
  /** Waits for messages that are being published, then refuses further ones. */
  close(): Promise<void>;
}

/**
 * Handles one message. If it returns a promise, the next message waits for it.
 *
 * @category Topics
 */
export type MessageCallback<T> = (message: T) => unknown;

/**
 * Reads the messages that are published to a topic after the reader was started.
 *
 * It handles one message at a time, with all its callbacks in order. If a callback throws, the
 * error is logged, the other callbacks still run, and publishers that wait are told of the failure.
 *
 * Messages wait in an outbox of the reader, so a slow reader delays nobody. While the outbox is
 * full the reader misses messages, see {@link TopicReader.missed}.
 *
 * A reader is evicted when it fails three messages in a row: it had no room for them, or its
 * callbacks threw while the publishers waited. Its `onEvicted` callbacks are then called, and it
 * can be started again. Missing a publisher's deadline does not count as a failure.
 *
 * @typeParam T The type of the messages. It is not checked.
 * @category Topics
 */
export interface TopicReader<T = unknown> extends AsyncDisposable, AsyncIterable<T> {
  /** The name of the topic. */
  readonly topic: string;
  /** The id of the reader. */
  readonly readerId: string;
  /** Messages since the last start that it had no room for, or that could not be decoded. */
  readonly missed: number;
  /**
   * Adds a callback. That is possible at any time, also while the reader runs.
   *
   * @param callback Gets each message.
   * @returns Removes the callback when it is disposed.
   */
  onMessage(callback: MessageCallback<T>): Disposable;
  /**
   * Adds a callback for the case that the reader is evicted. Without one, the log has a warning.
   *
   * @param callback Gets an error of kind `"reader-evicted"`.
   * @returns Removes the callback when it is disposed.
   */
  onEvicted(callback: (error: PulsingRuntimeError) => void): Disposable;
  /**
   * Subscribes to the topic. Does nothing if the reader runs already.
   *
   * @param options How long to wait for a broker. If the wait ends without one, the reader still
   * starts as soon as there is a broker, unless it is stopped.
   * @returns Resolves when the reader gets everything that is published from then on.
   * @throws {TypeError} The reader has no callback.
   * @throws {PulsingTimeoutError} No broker was found in time.
   */
  start(options?: TopicWaitOptions): Promise<void>;
  /** Ends the subscription and all loops; no further message is handled. Idempotent. */
  stop(): Promise<void>;
  /**
   * Yields the messages one at a time. The next one comes only after the loop's body is done.
   *
   * Starts the reader if necessary. Leaving the loop stops it, unless it has callbacks or other
   * loops. A message counts as handled when the loop requests the next one or exits.
   *
   * @throws {PulsingRuntimeError} Kind `"reader-evicted"`, after the messages that it still has.
   * @throws The reason of the reader's `signal`, when that aborts.
   */
  [Symbol.asyncIterator](): AsyncIterator<T, undefined>;
}

/**
 * Opens the topics of a cluster.
 *
 * @category Topics
 */
export interface Topics {
  /**
   * Opens a topic for publishing.
   *
   * @typeParam T The type of the messages.
   * @param name The name of the topic, any text.
   * @param options The id of the writer.
   */
  write<T = unknown>(name: string, options?: TopicWriteOptions): Promise<TopicWriter<T>>;
  /**
   * Opens a topic for reading. The reader gets nothing before it is started.
   *
   * @typeParam T The type of the messages. It is not checked.
   * @param name The name of the topic, any text.
   * @param options The id of the reader, the size of its outbox, and a signal that stops it.
   * @throws The signal's reason, if it has aborted already.
   */
  read<T = unknown>(name: string, options?: TopicReadOptions): Promise<TopicReader<T>>;
}
