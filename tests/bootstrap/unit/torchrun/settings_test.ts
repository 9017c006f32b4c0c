/** The variables of torchrun, and the errors if they are wrong. */

import assert from "node:assert/strict";
import {
  isInsideTorchrun,
  readTorchrunSettings,
} from "../../../../lib/actors/bootstrap/torchrun/settings.ts";
import { test } from "../../../harness.ts";

/** The variables that torch 2.13 sets for the second of three processes on one machine. */
const VARIABLES = {
  RANK: "1",
  WORLD_SIZE: "3",
  LOCAL_WORLD_SIZE: "3",
  MASTER_ADDR: "localhost",
  MASTER_PORT: "41234",
  TORCHELASTIC_RUN_ID: "a-run",
  TORCHELASTIC_USE_AGENT_STORE: "True",
};

function environment(changes: Readonly<Record<string, string>> = {}): Map<string, string> {
  return new Map(Object.entries({ ...VARIABLES, ...changes }));
}

test("readTorchrunSettings reads the variables of torchrun", () => {
  assert.deepEqual(readTorchrunSettings(environment()), {
    runId: "a-run",
    rank: 1,
    master: "localhost:41234",
    masterHost: "localhost",
    masterPort: 41234,
    hasStore: true,
    isOneMachine: true,
  });
});

const CASES = [
  [{ TORCHELASTIC_USE_AGENT_STORE: "False" }, { hasStore: false }],
  [{ TORCHELASTIC_USE_AGENT_STORE: "" }, { hasStore: false }],
  [{ MASTER_ADDR: "fe80::1" }, { master: "[fe80::1]:41234", isOneMachine: true }],
  [{ MASTER_ADDR: "a.test", LOCAL_WORLD_SIZE: "1" }, { isOneMachine: false }],
  [{ MASTER_ADDR: "a.test", LOCAL_WORLD_SIZE: "" }, { isOneMachine: false }],
  [{ LOCAL_WORLD_SIZE: "1" }, { isOneMachine: true }], // two agents on one machine
] as const;

for (const [changes, expected] of CASES) {
  test(`readTorchrunSettings with ${JSON.stringify(changes)}`, () => {
    const settings = readTorchrunSettings(environment(changes));
    assert.deepEqual({ ...settings, ...expected }, settings);
  });
}

const WRONG = [
  [{ RANK: "" }, /RANK is not set/],
  [{ RANK: "first" }, /RANK is "first"/],
  [{ RANK: "-1" }, /RANK is "-1"/],
  [{ WORLD_SIZE: "3.5" }, /WORLD_SIZE is "3.5"/],
  [{ MASTER_PORT: "65536" }, /MASTER_PORT is "65536"/],
  [{ MASTER_PORT: "1e3" }, /MASTER_PORT is "1e3"/],
  [{ TORCHELASTIC_RUN_ID: " " }, /TORCHELASTIC_RUN_ID is not set/],
] as const;

for (const [changes, message] of WRONG) {
  test(`readTorchrunSettings: the error names the wrong variable in ${JSON.stringify(changes)}`, () => {
    assert.throws(() => readTorchrunSettings(environment(changes)), {
      kind: "unsupported",
      message,
    });
  });
}

test("isInsideTorchrun is false for other launchers", () => {
  assert.equal(isInsideTorchrun(environment()), true);
  assert.equal(isInsideTorchrun(environment({ TORCHELASTIC_RUN_ID: "" })), false);
  assert.equal(isInsideTorchrun(new Map()), false);
});
