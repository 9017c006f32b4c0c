/**
 * What is stored for a run. Both lists only grow, and every prefix of them is a valid run.
 *
 * These shapes are a stored format. Values and errors are encoded by themselves, so that one which
 * cannot be stored fails where it arises, and a replay gets the same copy as the first run.
 *
 * @module
 */

const NO_BYTES = new Uint8Array();

/** An error with its message, which `status` shows without decoding it. */
export interface StoredError {
  readonly bytes: Uint8Array;
  readonly message: string;
}

/** A record of the journal. `at` is the wall time, and `step` is such as `"add#3"`. */
export type JournalRecord =
  & { readonly at: number }
  & (
    | RunRecord
    | StepRecord & { readonly step: string }
  );

/** What happens to a run as a whole. */
export type RunRecord =
  | {
    readonly kind: "start";
    /** Makes the ids of steps unique, also after a delete. */
    readonly uid: string;
    readonly args: Uint8Array;
    /** As JSON. */
    readonly user: string | undefined;
    readonly traceparent: string | undefined;
  }
  | {
    readonly kind: "event";
    readonly name: string;
    readonly value: Uint8Array;
    readonly id: string | undefined;
  }
  | { readonly kind: "cancel" }
  | {
    readonly kind: "end";
    readonly state: "done" | "failed" | "cancelled";
    readonly value?: Uint8Array;
    readonly error?: StoredError;
    /** The step whose failure `retry` takes back. */
    readonly culprit?: string | undefined;
  }
  | { readonly kind: "retry" };

/** What happens to one step, sleep or wait. */
export type StepRecord =
  | { readonly kind: "sleep" | "wait"; readonly dueAt: number }
  /** Stored before the function runs, so that its death can be counted. */
  | { readonly kind: "attempt"; readonly nodeId: string }
  /** The running attempt has output, which a later one has to declare void. */
  | { readonly kind: "emitted" }
  | { readonly kind: "backoff"; readonly error: StoredError; readonly dueAt: number }
  | { readonly kind: "lost" | "interrupted" }
  /** A replay has not asked for it, since the code has changed. */
  | { readonly kind: "skipped" }
  /** A wait has no value of its own: it takes the oldest event of its name. */
  | { readonly kind: "done"; readonly value?: Uint8Array }
  | { readonly kind: "failed" | "aborted" | "cancelled"; readonly error: StoredError };

/** An event of the output. Its index is that of the list. */
export type StoredOutput =
  | { readonly kind: "item"; readonly step: string; readonly value: Uint8Array }
  | { readonly kind: "retry"; readonly step: string };

/** A record with only what `status` shows, so that it keeps no results, events or arguments alive. */
export function withoutValues(record: JournalRecord): JournalRecord {
  return {
    ...record,
    ..."args" in record && { args: NO_BYTES },
    ..."value" in record && { value: NO_BYTES },
    ..."error" in record && record.error && { error: { ...record.error, bytes: NO_BYTES } },
  };
}
