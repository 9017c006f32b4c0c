/** Plants faults in journals. Each lasts until the result of its function is disposed. */

import { History } from "../../../lib/services/workflow/journal/history.ts";
import { Journal } from "../../../lib/services/workflow/journal/journal.ts";
import type { JournalRecord } from "../../../lib/services/workflow/journal/journal_records.ts";
import { replaced } from "../../entity/check/planting.ts";

type NewRecord = Parameters<Journal["add"]>[0];

export function whenAdded(change: (record: NewRecord) => NewRecord): Disposable {
  const { add } = Journal.prototype;
  return replaced(Journal.prototype, "add", function (this: Journal, record) {
    add.call(this, change(record));
  });
}

export function afterApplied(
  change: (history: History, record: JournalRecord) => void,
): Disposable {
  const { apply } = History.prototype;
  return replaced(History.prototype, "apply", function (this: History, record) {
    apply.call(this, record);
    change(this, record);
  });
}

/** As `afterApplied`, but only for a record that was read from the storage. */
export function afterReplayed(
  change: (history: History, record: JournalRecord) => void,
): Disposable {
  const mark = Symbol("not stored");
  const planted = new DisposableStack();
  planted.use(whenAdded((record) => ({ ...record, [mark]: true })));
  planted.use(afterApplied((history, record) => mark in record || change(history, record)));
  return planted;
}
