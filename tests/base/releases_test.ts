import assert from "node:assert/strict";
import { hasRelease, type MemberSigns, needsRelease } from "../../lib/base/releases.ts";
import { test } from "../harness.ts";

const RELEASES = ["0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0"] as const;
const FIRST = { format: 1, version: 1, latestVersion: 1, journalFormat: 1, readOnly: ["status"] };

/** What the host of a workflow announces in each release. */
const WORKFLOW_HOSTS = {
  "0.2.0": { ...FIRST, format: 2 },
  "0.3.0": { ...FIRST, format: 2, latestVersion: 2 },
  "0.4.0": { ...FIRST, format: 2, latestVersion: 2, journalFormat: 2 },
  "0.5.0": { ...FIRST, format: 2, latestVersion: 3, journalFormat: 3 },
  "0.6.0": { ...FIRST, format: 2, latestVersion: 4, journalFormat: 4 },
  "0.7.0": { ...FIRST, format: 2, latestVersion: 5, journalFormat: 5 },
};

test("hasRelease: the host of a workflow has its own release and all earlier ones", () => {
  for (const [index, own] of RELEASES.entries()) {
    const found = RELEASES.filter((release) => hasRelease(WORKFLOW_HOSTS[own], release));
    assert.deepEqual(found, RELEASES.slice(0, index + 1), own);
  }
  assert.equal(hasRelease(FIRST, "0.2.0"), false);
});

test("hasRelease: 0.5.0 shows in a member's threads, and in a chat's read-only methods", () => {
  assert.deepEqual([{}, { cores: 1 }].map((member) => hasRelease(member, "0.5.0")), [false, true]);
  const chat = { ...FIRST, format: 2 };
  assert.equal(hasRelease(chat, "0.5.0"), false);
  assert.equal(hasRelease({ ...chat, readOnly: ["page", "fileUrls"] }, "0.5.0"), true);
});

test("hasRelease: a member that announces its release has that one and all earlier ones", () => {
  const releasesOf = (member: MemberSigns) =>
    (["0.5.0", "0.7.0"] as const).filter((release) => hasRelease(member, release));
  assert.deepEqual(releasesOf({ cores: 1 }), ["0.5.0"]);
  for (const release of ["0.7.0", "0.7.1", "0.10.0", "1.0.0-rc.1"]) {
    assert.deepEqual(releasesOf({ release }), ["0.5.0", "0.7.0"], release);
  }
});

test("needsRelease names the release, the nodes to upgrade, and what else helps", () => {
  const cause = new Error("why");
  const facts = { nodeIds: ["a", "b"], alternative: "use --storage", actor: "x", cause };
  const error = needsRelease("0.5.0", "back up", facts);
  assert.equal(
    error.message,
    "Cannot back up: that needs version 0.5.0 of this package, upgrade node a, b, or use --storage",
  );
  const { kind, retryable, nodeId, actor } = error;
  assert.deepEqual([kind, retryable, nodeId, actor, error.cause], [
    "unsupported",
    false,
    "a",
    "x",
    cause,
  ]);
  assert.match(
    needsRelease("0.3.0", "retry").message,
    /0\.3\.0 of this package, upgrade the older nodes$/,
  );
});
