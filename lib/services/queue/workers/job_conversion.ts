/**
 * Converts between a queue's job as its handler sees it, and the form that the queue stores:
 * decodes the job's record, and turns a thrown error into a failure that can be stored.
 *
 * @module
 */

import type { Job, JobFailure } from "../../../base/contracts/jobs.ts";
import { framesOf } from "../../../base/errors.ts";
import { checkArgument } from "../../../base/options.ts";
import { propertiesOf } from "../../../base/properties.ts";
import { readRecords } from "../../hosting/encoded_records.ts";
import type { JobOutcome, JobRecord } from "../job_messages.ts";
import { DELAY } from "../../hosting/retry_policy.ts";
import type { HeldJob } from "./held_leases.ts";

const MAX_TEXT_LENGTH = 2_000;
const MAX_CAUSES = 4;
/**
 * The total length of the stacks and causes of one error. It must fit into the smallest message.
 */
const MAX_DETAIL_LENGTH = 8_000;

/** @throws {PulsingRuntimeError} kind `"not-decodable"`. */
export function valueOf<T>({ bytes }: JobRecord): T {
  return readRecords(bytes, 0, 0)[0] as T; // the user declares what is in the queue
}

/** Makes the `Job` that users see from a `HeldJob`, the job with its lease. */
export function jobOf<P extends Job["postpone"]>(job: HeldJob, postpone: P): Job & { postpone: P } {
  const { jobId, bucketId, leased: { attempt, offset, putAt } } = job;
  return {
    jobId,
    attempt,
    bucketId,
    offset,
    putAt,
    postpone,
    get signal() {
      return job.lost.signal;
    },
  };
}

/**
 * The outcome of a job that is postponed. "unused" means that the attempt does not count.
 *
 * @throws {RangeError} The delay is endless or not a number.
 */
export function postponement(delayMs: number): JobOutcome {
  return { kind: "unused", delayMs: Math.max(0, checkArgument("delayMs", delayMs, DELAY)) };
}

/** Describes anything that can be thrown, with its stack and its causes. */
export function failureOf(thrown: unknown): JobFailure {
  const chain = [thrown];
  while (chain.length <= MAX_CAUSES) {
    const cause = causeOf(chain.at(-1));
    if (cause === undefined || chain.includes(cause)) break;
    chain.push(cause);
  }
  const share = Math.floor(MAX_DETAIL_LENGTH / chain.length);
  return chain.map((one, depth) => {
    // A cause has three texts, and they leave at least a quarter of its share to its stack.
    const failure = summaryOf(one, depth === 0 ? MAX_TEXT_LENGTH : share / 4);
    const { name, message, code = "" } = failure;
    const stack = stackOf(one, share - (depth === 0 ? 0 : (name + message + code).length));
    return stack === undefined ? failure : { ...failure, stack };
  }).reduceRight((cause, failure) => ({ ...failure, cause }));
}

function summaryOf(thrown: unknown, maxLength: number): JobFailure {
  const textOf = (value: unknown) => String(value).slice(0, maxLength).toWellFormed();
  try {
    const {
      name = "Error",
      code,
      message = typeof thrown === "object" ? JSON.stringify(thrown) : thrown,
    } = propertiesOf(thrown);
    const failure = { name: textOf(name), message: textOf(message) };
    if (typeof code === "string") return { ...failure, code: textOf(code) };
    return typeof code === "number" && Number.isFinite(code) ? { ...failure, code } : failure;
  } catch {
    return { name: "Error", message: "a value that has no text" };
  }
}

/** A stack begins with the message. A long one is shortened, so that the frames are kept. */
function stackOf(thrown: unknown, maxLength: number): string | undefined {
  const stack = fieldOf(thrown, "stack");
  if (typeof stack !== "string") return undefined;
  const frames = stack.length <= maxLength ? "" : framesOf(thrown);
  const heading = frames
    ? stack.slice(0, Math.min(stack.indexOf("\n    at "), maxLength / 4))
    : stack;
  return (heading + frames).slice(0, maxLength).toWellFormed();
}

function causeOf(thrown: unknown): unknown {
  const errors = fieldOf(thrown, "name") === "AggregateError" && fieldOf(thrown, "errors");
  return fieldOf(thrown, "cause") ?? fieldOf(errors, 0);
}

function fieldOf(value: unknown, key: PropertyKey): unknown {
  try {
    return propertiesOf(value)[key];
  } catch {
    return undefined; // a getter has thrown
  }
}
