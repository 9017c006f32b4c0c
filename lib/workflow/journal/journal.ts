/**
 * The history of a run that is in memory, with the records and the output that are not written yet.
 *
 * A record counts here at once, so the workflow gets a result before it is durable. Nothing else
 * does: the next step begins, and readers see something, only after the write. The end of one step
 * and the start of the next therefore share one commit.
 *
 * @module
 */

import type { Clock } from "../../world/clock.ts";
import { History } from "./history.ts";
import type {
  ChildRecord,
  JournalRecord,
  RunRecord,
  StepRecord,
  StoredOutput,
} from "./journal_records.ts";

/** One run's records and output. */
export class Journal {
  readonly history: History = new History();
  readonly records: JournalRecord[] = [];
  readonly output: StoredOutput[] = [];
  /** The length of the run's output, including what is not written yet. */
  outputLength: number;
  /** The records from this index on were added since the load, and no execution has got them. */
  firstUnseen: number = Infinity;
  readonly #clock: Clock;

  constructor(clock: Clock, outputLength: number) {
    this.#clock = clock;
    this.outputLength = outputLength;
  }

  /** Adds a record. If that makes the output of its step void, the readers are told so. */
  add(record: RunRecord | ChildRecord | StepRecord & { readonly step: string }): void {
    const dated: JournalRecord = { ...record, at: this.#clock.wallTime() };
    if (dated.kind === "childState") this.#addChildEvent(dated.step, dated.state);
    else if (dated.kind === "end") this.#announceCancels();
    else if ("step" in dated && this.#voidsOutput(dated)) {
      this.#addOutput({ kind: "retry", step: dated.step });
      Object.assign(dated, { isVoided: true });
    }
    this.records.push(dated);
    this.history.apply(dated);
  }

  /** Adds what the running attempt of a step has emitted. */
  addItem(step: string, value: Uint8Array): void {
    if (!this.history.entries.get(step)?.hasOutput) this.add({ kind: "emitted", step });
    this.#addOutput({ kind: "item", step, value });
  }

  /** Puts back the values that an execution has dropped. `stored` has all written records. */
  restoreValues(stored: History): void {
    for (const record of this.records) stored.apply(record);
    for (const entry of this.history.entries.values()) {
      entry.value = stored.entries.get(entry.step)?.value;
    }
  }

  #addChildEvent(step: string, state: ChildRecord["state"]): void {
    const { workflow = "" } = this.history.children?.get(step) ?? {};
    this.#addOutput({ kind: "child", step, workflow, state });
  }

  /** Reports the open children as cancelled in the output, which ends before they do. */
  #announceCancels(): void {
    for (const { step, phase } of this.history.children?.open() ?? []) {
      if (phase === "started") this.#addChildEvent(step, "cancelled");
    }
  }

  #addOutput(event: StoredOutput): void {
    this.output.push(event);
    this.outputLength++;
  }

  /** Whether a record voids its step's output. A cancel does not, so a page keeps a partial answer. */
  #voidsOutput({ kind, step }: StepRecord & { readonly step: string }): boolean {
    const { entries, cancel } = this.history;
    const isFailure = (kind === "failed" || kind === "aborted") && cancel === undefined;
    const isReplaced = kind === "attempt" || kind === "forgotten";
    return (isFailure || isReplaced) && entries.get(step)?.hasOutput === true;
  }
}
