import assert from "node:assert/strict";
import { admitFormat3 } from "../../../lib/services/workflow/journal/journal_format.ts";
import { test } from "../../harness.ts";

function runBeside(oldest: string) {
  const env = {
    workflow: "order",
    entity: { hosts: { allHave: (release: string) => release <= oldest } },
  };
  return { env, journal: { hasNewFormat: false } };
}

test("a feature of format 3 is refused beside an older host, and leaves the run as it is", () => {
  const run = runBeside("0.4.0");
  assert.throws(() => admitFormat3(run, "continueWith"), {
    kind: "unsupported",
    message: /^Cannot use continueWith in workflow "order": that needs version 0\.5\.0/,
  });
  assert.equal(run.journal.hasNewFormat, false);
});

test("a feature of format 3 marks the journal that it is admitted to", () => {
  const run = runBeside("0.5.0");
  admitFormat3(run, "continueWith");
  assert.equal(run.journal.hasNewFormat, true);
});
