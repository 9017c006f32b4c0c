/**
 * What an attempt and its run say to each other when they are not in the same instance.
 *
 * These shapes travel in calls to the entity of the run. A report may arrive twice or late.
 *
 * @module
 */

import type { StepRecord } from "../journal/journal_records.ts";

/** Identifies an attempt. A run takes reports only from the running attempt of a step. */
export interface AttemptId {
  /** Such as `"add#3"`. */
  readonly step: string;
  readonly nodeId: string;
  /** Unique on that node. */
  readonly token: number;
}

/** The record with which an attempt ends. */
export type AttemptOutcome = StepRecord & {
  readonly kind: "done" | "failed" | "backoff" | "interrupted";
};

/** How much of an attempt's output is stored. */
export interface Progress {
  readonly itemCount: number;
  /** The length of the run's output at that time. All further items of the attempt come after it. */
  readonly outputLength: number;
}

/** What an attempt has done since its last receipt. */
export interface Report {
  readonly id: AttemptId;
  readonly since: Progress;
  readonly items: readonly Uint8Array[];
  /** Present once it has ended, and `items` has the last of its items. */
  readonly outcome: AttemptOutcome | undefined;
}

/** What is stored about an attempt. `"over"`: the run has its outcome, or has given it up. */
export type Receipt =
  | { readonly kind: "running" } & Progress
  | { readonly kind: "over"; readonly reason?: unknown };

/** The methods of a run's entity that an attempt calls. */
export interface ReportTarget {
  report(report: Report): Promise<Receipt>;
  /** A stream without items. It ends when the attempt is over, or the run leaves that instance. */
  watchAttempt(id: AttemptId): Promise<AsyncIterable<never>>;
}
