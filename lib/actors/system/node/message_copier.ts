/**
 * Copies messages between actors of one node, for the option `isolate: "clone"`.
 *
 * It encodes and decodes them as a connection would, so that the actors share no objects.
 * References arrive as they would from another node. Streams are passed on without a copy.
 *
 * `RefTable.copy` calls it. That also makes the snapshot of a message that has to wait, since its
 * sender may go on changing the original.
 *
 * @module
 */

import { answerStreamsOf, noteAnswerStreams } from "../../actor/calls/answer_streams.ts";
import { isStream } from "../../actor/reply_stream.ts";
import { ByteWriter } from "../../wire/byte_writer.ts";
import { classRulesOf } from "../../wire/class_rules.ts";
import { type CodecHooks, Decoder, Encoder } from "../../wire/codec.ts";
import { FULL_ERRORS } from "../../wire/full_errors.ts";
import { isTransferred } from "../../wire/transfer.ts";
import { LOCAL_RULES } from "../../wire/zero_copy.ts";
import type { LocalNode } from "./local_node.ts";

/** Encodes and decodes references. */
type References = Required<Pick<CodecHooks, "detach" | "attachRef">>;

/** Encodes each message into one reused buffer, and decodes it from there. */
export class MessageCopier {
  readonly #bytes: LocalNode["bytes"];
  readonly #writer = new ByteWriter();
  readonly #encoder: Encoder;
  readonly #decoder: Decoder;
  /** The streams in the message that is being copied. */
  #streams: object[] = [];

  constructor({ limits, zeroCopy, bytes, logger }: LocalNode, refs: References) {
    this.#bytes = bytes;
    const hooks: CodecHooks = {
      zeroCopy: { ...LOCAL_RULES, mode: zeroCopy },
      classes: classRulesOf(logger),
      hasValueForms: true,
      sendsStacks: true, // the copy stays within the process
      errors: FULL_ERRORS,
      detach: (value) => {
        const detached = refs.detach(value);
        if (detached !== undefined || !isStream(value)) return detached;
        return { kind: "stream", id: this.#streams.push(value) - 1 };
      },
      keepStreamMessage: (message) => this.#streams.push(message) - 1,
      attachRef: (record) => refs.attachRef(record),
      attachStream: (id) => this.#streams[id],
    };
    this.#encoder = new Encoder(limits, hooks);
    this.#decoder = new Decoder(limits, hooks);
  }

  /**
   * Copies a message as if it had crossed the network.
   *
   * Streams are not copied, nor is a `Message` that is a stream: the copy refers to the same ones.
   * Large buffers that the sender has marked as transferred are not copied either. The method is
   * not reentrant: a getter of the message must not call it.
   */
  copy(message: unknown, role?: "arguments"): unknown {
    const writer = this.#writer;
    try {
      const large = this.#encoder.encode(message, writer, "outOfBand", role);
      const buffers = large.length === 0 ? large : large.map((buffer) => this.#copyBuffer(buffer));
      this.#bytes.bytesCopied += writer.pending;
      const copy = this.#decoder.decode(writer.bytes, writer.indexOf(0), writer.position, buffers);
      if (this.#streams.length > 0) noteAnswerStreams(copy, answerStreamsOf(message) ?? []);
      return copy;
    } finally {
      writer.rewind(0); // the decoded message has no reference to these bytes
      writer.trim();
      if (this.#streams.length > 0) this.#streams = [];
    }
  }

  #copyBuffer(buffer: Uint8Array): Uint8Array {
    if (isTransferred(buffer.buffer)) return buffer;
    this.#bytes.bytesCopied += buffer.length;
    return new Uint8Array(buffer);
  }
}
