/** Converts between what users see of a job and what its bucket stores. */

import type { Job, JobFailure } from "../../contracts/jobs.ts";
import { readRecords } from "../../service/encoded_records.ts";
import type { JobRecord } from "../job_messages.ts";
import type { HeldJob } from "./held_leases.ts";

const MAX_TEXT_LENGTH = 2_000;

/** @throws {PulsingRuntimeError} kind `"not-decodable"`. */
export function valueOf<T>({ bytes }: JobRecord): T {
  return readRecords(bytes, 0, 0)[0] as T; // the user declares what is in the queue
}

/** The public part of a job. */
export function jobOf({ jobId, attempt, bucketId, offset, putAt, lost: { signal } }: HeldJob): Job {
  return { jobId, attempt, bucketId, offset, putAt, signal };
}

/** Describes anything that can be thrown. */
export function failureOf(thrown: unknown): JobFailure {
  const textOf = (value: unknown) => String(value).slice(0, MAX_TEXT_LENGTH).toWellFormed();
  try {
    const {
      name = "Error",
      code,
      message = typeof thrown === "object" ? JSON.stringify(thrown) : thrown,
    } = Object(thrown);
    const failure = { name: textOf(name), message: textOf(message) };
    if (typeof code === "string") return { ...failure, code: textOf(code) };
    return Number.isFinite(code) ? { ...failure, code } : failure;
  } catch {
    return { name: "Error", message: "a value that has no text" };
  }
}
