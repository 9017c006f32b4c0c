import assert from "node:assert/strict";
import * as pul from "../../../mod.ts";
import { hostOf } from "../../../lib/actors/system/services/service_host.ts";
import type { Release } from "../../../lib/base/releases.ts";
import { keepSchedule } from "../../../lib/services/workflow/schedule/scheduler.ts";
import { definitionOf } from "../../../lib/services/workflow/workflow.ts";
import { TestCluster } from "../../../lib/testing/mod.ts";
import { test } from "../../harness.ts";

test("keepSchedule reports that skipping needs an upgrade while a host of 0.5.0 may keep the schedule", async () => {
  await using cluster = await TestCluster.start(1, { storage: "memory" });
  const { system } = cluster.at(0);
  const keep = (overlap: "allow" | "skip", oldest: Release) => {
    const runs = pul.workflow("w", () => {}, { system, schedule: { cron: "@daily", overlap } });
    const hosts = { allHave: (release: Release) => release <= oldest };
    const host = { services: hostOf(system), hosts, ownsSchedule: false };
    return keepSchedule(definitionOf(runs), host);
  };
  await keep("allow", "0.5.0");
  await keep("skip", "0.6.0");
  await assert.rejects(keep("skip", "0.5.0"), {
    kind: "unsupported",
    message: /^Cannot use the option "overlap" in workflow "w": that needs version 0\.6\.0/,
  });
});
