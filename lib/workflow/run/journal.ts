/**
 * The history of a run that is in memory, with the records and the output that are not written yet.
 *
 * A record counts here at once, so the workflow gets a result before it is durable. Nothing else
 * does: the next step begins, and readers see something, only after the write. The end of one step
 * and the begin of the next therefore share one commit.
 *
 * @module
 */

import type { ValueCodec } from "../../entity/workflow_support.ts";
import { asError, isPulsingError, PulsingRuntimeError } from "../../errors.ts";
import { fromErrorValue, toErrorRecord } from "../../wire/wire_error.ts";
import type { Clock } from "../../world/clock.ts";
import { History } from "./history.ts";
import type {
  JournalRecord,
  RunRecord,
  StepRecord,
  StoredError,
  StoredOutput,
} from "./journal_records.ts";

/** Characters of an error's message that `status` shows. */
const MAX_MESSAGE = 1_000;
/** A message of the bus may take 1 MiB by default, and a run should work on every backend. */
const MAX_VALUE_BYTES = 1_000_000;

/** One run's records and values. */
export class Journal {
  readonly history: History = new History();
  records: JournalRecord[] = [];
  output: StoredOutput[] = [];
  readonly #codec: ValueCodec;
  readonly #clock: Clock;

  constructor(codec: ValueCodec, clock: Clock) {
    this.#codec = codec;
    this.#clock = clock;
  }

  add(record: RunRecord | StepRecord & { readonly step: string }): void {
    const dated = { ...record, at: this.#clock.wallTime() };
    this.records.push(dated);
    this.history.apply(dated);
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

  /** A copy that shares no memory with the record. */
  decode(bytes: Uint8Array | undefined): unknown {
    return bytes && this.#codec.decode(bytes.slice());
  }

  /** An error that cannot be stored loses its cause and its details. */
  encodeError(thrown: unknown): StoredError {
    const error = asError(thrown);
    const message = error.message.slice(0, MAX_MESSAGE);
    try {
      return { bytes: this.encode(error, "the error"), message };
    } catch {
      const without = { cause: undefined, details: undefined, errors: undefined };
      const plain = fromErrorValue({ ...toErrorRecord(error), ...without, message });
      return { bytes: this.#codec.encode(plain), message };
    }
  }
}
