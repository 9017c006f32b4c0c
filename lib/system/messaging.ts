/**
 * Typed messages for actors with `receive`: with bytes in a format of your own, or with a stream
 * that the sender writes.
 *
 * ```ts
 * import * as pul from "@pulsing/core";
 * import { Message, StreamMessage } from "@pulsing/core/messaging";
 * import assert from "node:assert/strict";
 *
 * await using system = await pul.actorSystem();
 * const sum = await system.spawn({
 *   async receive(message: unknown) {
 *     assert.ok(message instanceof Message);
 *     let sum = 0;
 *     for await (const n of message.stream()) sum += Number(n);
 *     return Message.single("SumV1", Uint8Array.of(sum));
 *   },
 * });
 * const { message, writer } = StreamMessage.create<number>("NumbersV1");
 * const answer = sum.ask(message);
 * for (const n of [1, 2, 3]) await writer.write(n);
 * writer.close();
 * assert.deepEqual((await answer as Message).payload, Uint8Array.of(6));
 * ```
 *
 * @module
 */

import {
  type StreamSink,
  StreamWriter,
  writtenStream,
  type WrittenStreamOptions,
} from "../actors/actor/stream_writer.ts";
import { Message, type MessageContent, type MessageStream } from "../actors/wire/codec.ts";

export { Message, type MessageContent, type MessageStream };
export { type StreamSink, StreamWriter, type WrittenStreamOptions };

/** The two ends of a new stream message. */
export interface CreatedStreamMessage<T> {
  /** The message to send or to return as an answer, once. */
  readonly message: Message;
  /** Writes the items of the stream. */
  readonly writer: StreamWriter<T>;
}

/**
 * Makes messages that contain a stream, to answer with many items or to upload them.
 *
 * `write` waits while `bufferSize` items are unread, so the writer is not faster than the reader.
 * Over a link, the window of the reader is added. Nothing is read before the message has arrived:
 * send the message first, then write.
 *
 * A sequential actor that answers with a stream message handles its next message at once. With a
 * generator it first waits until the stream has ended.
 *
 * @example Answer with a stream
 * ```ts
 * import * as pul from "@pulsing/core";
 * import { Message, StreamMessage, type StreamWriter } from "@pulsing/core/messaging";
 * import assert from "node:assert/strict";
 *
 * async function countTo(n: number, writer: StreamWriter<number>) {
 *   await using open = writer; // an error here ends the stream with an error
 *   for (let i = 1; i <= n; i++) await open.write(i);
 *   open.close();
 * }
 * await using system = await pul.actorSystem();
 * const counter = await system.spawn({
 *   receive(n: unknown) {
 *     const { message, writer } = StreamMessage.create<number>("Numbers", { bufferSize: 2 });
 *     countTo(Number(n), writer).catch(() => {}); // the reader left
 *     return message;
 *   },
 * });
 * const answer = await counter.ask(3);
 * assert.ok(answer instanceof Message && answer.isStream);
 * assert.deepEqual(await Array.fromAsync(answer.stream()), [1, 2, 3]);
 * ```
 */
export class StreamMessage {
  /**
   * Makes a message and the writer of its stream.
   *
   * If an actor calls this while it handles a call, the stream ends for both sides when the caller
   * gives up before it has its answer.
   *
   * @typeParam T The type of an item.
   * @param type The type name of the message.
   * @param options The size of the buffer, and a signal that ends the stream.
   * @throws {RangeError} The buffer size is not a positive integer.
   */
  static create<T = unknown>(
    type: string,
    options: WrittenStreamOptions = {},
  ): CreatedStreamMessage<T> {
    const { stream, writer } = writtenStream<T>(`"${type}"`, options);
    return { message: new Message(type, { form: "stream", body: stream }), writer };
  }
}
