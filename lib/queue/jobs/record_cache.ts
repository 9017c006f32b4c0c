/** Reads single records from a log of batches. */

import { splitRecords } from "../../service/encoded_records.ts";
import { HEADER_BYTES, putTimeOf } from "../batch_header.ts";
import type { JobRecord } from "../job_messages.ts";
import type { ReadLimits } from "../storage.ts";
import type { BatchSource } from "../batch_scan.ts";

/** Keeps the records of its last read, since the next one asked for is usually among them. */
export class RecordCache {
  readonly #source: BatchSource;
  readonly #limits: ReadLimits;
  #records: readonly JobRecord[] = [];

  constructor(source: BatchSource, limits: ReadLimits) {
    this.#source = source;
    this.#limits = limits;
  }

  /** The record at an offset, if the last read had it. */
  at(offset: number): JobRecord | undefined {
    const kept = this.#records[offset - (this.#records[0]?.offset ?? 0)];
    return kept?.offset === offset ? kept : undefined;
  }

  /** The record at an offset, or the next one if that is deleted. */
  async from(offset: number): Promise<JobRecord | undefined> {
    const kept = this.at(offset);
    if (kept !== undefined) return kept;
    this.#records = (await this.#source.read(offset, this.#limits)).flatMap((batch) => {
      const putAt = putTimeOf(batch.bytes);
      return splitRecords(batch.bytes.subarray(HEADER_BYTES))
        .map((bytes, index) => ({ offset: batch.offset + index, bytes, putAt }));
    });
    return this.#records.find((record) => record.offset >= offset);
  }
}
