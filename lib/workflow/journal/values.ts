/**
 * Encodes the arguments, results, events, items and errors of a run.
 *
 * Each is encoded by itself. One that cannot be stored therefore fails where it arises, and a replay
 * gets the same copy as the first run.
 *
 * @module
 */

import type { ValueCodec } from "../../entity/workflow_support.ts";
import { asError, isPulsingError, PulsingRuntimeError } from "../../errors.ts";
import { fromErrorValue, toErrorRecord } from "../../wire/wire_error.ts";
import { fieldsOf, withFields } from "./error_fields.ts";
import type { StoredError } from "./journal_records.ts";

/** Characters of an error's message that `status` shows. */
const MAX_MESSAGE = 1_000;
/** A message of the bus may take 1 MiB by default, and a run should work on every backend. */
const MAX_VALUE_BYTES = 1_000_000;

/** Converts between values and the bytes in a journal. */
export class Values {
  readonly #codec: ValueCodec;

  constructor(codec: ValueCodec) {
    this.#codec = codec;
  }

  /**
   * @param what Completes "Cannot store …".
   * @throws {PulsingRuntimeError} Kind `"not-encodable"` or `"limit-exceeded"`.
   */
  encode(value: unknown, what: string): Uint8Array {
    let bytes: Uint8Array;
    try {
      bytes = this.#codec.encodeItem(value);
    } catch (cause) {
      const kind = isPulsingError(cause) ? cause.kind : "not-encodable";
      const why = asError(cause).message.replace(/^Cannot store the \w+: /, "");
      throw new PulsingRuntimeError(`Cannot store ${what}: ${why}`, { kind });
    }
    if (bytes.length <= MAX_VALUE_BYTES) return bytes;
    throw new PulsingRuntimeError(
      `Cannot store ${what}: its ${bytes.length} bytes exceed ${MAX_VALUE_BYTES}, keep the data ` +
        "elsewhere and pass its id",
      { kind: "limit-exceeded" },
    );
  }

  /** Returns a copy that shares no memory with the record. */
  decode(bytes: Uint8Array | undefined): unknown {
    return bytes && this.#codec.decode(bytes.slice());
  }

  /** Never throws. An error that cannot be stored loses its cause and its details. */
  encodeError(thrown: unknown): StoredError {
    const error = asError(thrown);
    const message = error.message.slice(0, MAX_MESSAGE);
    const fields = fieldsOf(error);
    try {
      return { bytes: this.encode(error, "the error"), message, ...(fields && { fields }) };
    } catch {
      const without = { cause: undefined, details: undefined, errors: undefined };
      const plain = fromErrorValue({ ...toErrorRecord(error), ...without, message });
      return { bytes: this.#codec.encode(plain), message, ...(fields && { fields }) };
    }
  }

  decodeError({ bytes, fields }: StoredError): unknown {
    return withFields(this.decode(bytes), fields);
  }
}
