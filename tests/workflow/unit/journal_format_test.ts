import assert from "node:assert/strict";
import { requireNewHosts } from "../../../lib/services/workflow/journal/journal_format.ts";
import { test } from "../../harness.ts";

function runBeside(commonJournalFormat: number) {
  const env = { workflow: "order", entity: { commonJournalFormat } };
  return { env, journal: { hasNewFormat: false } };
}

test("a feature of format 3 is refused beside an older host, and leaves the run as it is", () => {
  const run = runBeside(2);
  assert.throws(() => requireNewHosts(run, "continueWith"), {
    kind: "unsupported",
    message: /^Cannot use continueWith in workflow "order": upgrade all its hosts/,
  });
  assert.equal(run.journal.hasNewFormat, false);
});

test("a feature of format 3 marks the journal that it is admitted to", () => {
  const run = runBeside(3);
  requireNewHosts(run, "continueWith");
  assert.equal(run.journal.hasNewFormat, true);
});
