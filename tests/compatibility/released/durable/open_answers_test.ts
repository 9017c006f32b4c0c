/** Answers that are open during an upgrade, which also brings a newer version of `ai`. */

import assert from "node:assert/strict";
import { eventually } from "../../../harness.ts";
import { temporaryFolder } from "../../../tools/temporary_folder.ts";
import { type Remote, startNode } from "../node_process.ts";
import { releasesSince, test } from "../release.ts";
import {
  CALLS,
  type Kind,
  type OpenAnswersHost,
  type Place,
  type start,
} from "./open_answers_host.ts";

const PROGRAM = new URL("./open_answers_host.ts", import.meta.url);
const PATIENT = { timeoutMs: 60_000 };

const ANSWERS = (["chat", "agent"] as const).flatMap((kind) =>
  ([...CALLS, "approval"] as const).map((place) => [kind, place] as const)
);

const OUTCOMES = {
  agent: "refund done",
  chat: [
    "One moment",
    "look output-available",
    "count output-available",
    "look output-error",
    "Found",
    "refund output-available",
    "refund done",
  ],
};

type Host = Remote<OpenAnswersHost>;

for (const release of releasesSince("0.6.0")) {
  for (const ending of ["crash", "shutdown"]) {
    test(`answers of ${release} go on after a ${ending} in a model call, a tool or an approval`, async () => {
      await using folder = await temporaryFolder();
      const storage = { backend: "sqlite", storagePath: folder.path } as const;
      await using old = await startNode<typeof start>(release, PROGRAM, storage, { holds: true });
      for (const [kind, place] of ANSWERS) await leaveOpen(old.host, kind, place);
      if (ending === "shutdown") await old.host.leave();
      await old[Symbol.asyncDispose]();

      await using today = await startNode<typeof start>("today", PROGRAM, storage, {
        holds: false,
      });
      for (const [kind, place] of ANSWERS) await finish(today.host, kind, place);
    });
  }
}

/** Begins an answer, and waits until it has reached its place. */
async function leaveOpen(host: Host, kind: Kind, place: Place): Promise<void> {
  await host.begin(kind, place);
  await eventually(async () => {
    if (place === "approval") return await host.isAsking(kind, place);
    await host.approve(kind, place);
    return (await host.calls(kind, place)).includes(place);
  }, PATIENT);
}

/** Brings an answer to its end. Of the earlier calls, only the one that was open is made again. */
async function finish(host: Host, kind: Kind, place: Place): Promise<void> {
  await eventually(async () => {
    await host.approve(kind, place);
    assert.deepEqual(await host.outcome(kind, place), OUTCOMES[kind]);
    return true;
  }, PATIENT);
  const rest = CALLS.slice(CALLS.indexOf(place === "approval" ? "refund" : place));
  assert.deepEqual([kind, place, await host.calls(kind, place)], [kind, place, rest]);
}
