/** Workflows that start by the calendar. The simulated clock begins on 1 January 2000 at 00:00. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { chat } from "../../lib/ai/mod.ts";
import { workflowRows } from "../../lib/operations/queries/workflow_queries.ts";
import { TestCluster } from "../../lib/testing/mod.ts";
import { NO_RUNS } from "../../lib/services/workflow/workflow_options.ts";
import { Scheduler } from "../../lib/services/workflow/schedule/scheduler.ts";
import { viewerOf } from "../dashboard/viewer.ts";
import { replaced } from "../entity/check/planting.ts";
import { test } from "../harness.ts";
import { type Body, DAY, never, pause, Rig } from "./rig.ts";
import { AT_3, AT_4, Hosts, HOUR, iso, MINUTE } from "./schedule_rig.ts";

// Promise in workflows.md: A schedule starts one run for each planned time
test("a schedule starts one run without arguments for each planned time, which is its id and its plannedAt", async () => {
  const body: Body = (run, ...args) => [run.plannedAt, args, run.user];
  await using hosts = await Hosts.start({ ...AT_3, timeZone: "Asia/Tokyo" }, { size: 3, body });
  await hosts.cluster.skip(3 * DAY);
  assert.deepEqual(hosts.started, [1, 2, 3].map((day) => iso(day, "18:00")));
  const run = hosts.runs.at(iso(2, "18:00"), { system: hosts.system });
  assert.deepEqual(await run.result(), [new Date(iso(2, "18:00")), [], undefined]);
  assert.deepEqual(hosts.warnings, []);
});

test("plannedAt is undefined in a run that no schedule has started, whatever its id", async () => {
  await using hosts = await Hosts.start(AT_3, { body: (run) => run.plannedAt });
  const run = hosts.runs.at(iso(1, "03:00"), { system: hosts.system });
  await run.start();
  await hosts.cluster.skip(DAY);
  assert.equal(await run.result(), undefined);
  assert.deepEqual(hosts.started, [iso(1, "03:00")]);
});

test("scheduled runs may overlap, and keep their plannedAt in a replay", async () => {
  const body: Body = (run) => run.waitFor("go").then(() => run.plannedAt?.toISOString());
  await using hosts = await Hosts.start(AT_3, { body });
  await hosts.cluster.skip(2 * DAY);
  assert.deepEqual(await hosts.runs.counts({ system: hosts.system }), { ...NO_RUNS, waiting: 2 });
  await hosts.outage(MINUTE);
  const run = hosts.runs.at(iso(1, "03:00"), { system: hosts.system });
  await run.send("go");
  assert.equal(await run.result(), iso(1, "03:00"));
});

test("a scheduled run keeps its plannedAt in later rounds", async () => {
  const body: Body = (run, round = 1) => round < 3 ? run.continueWith(round + 1) : run.plannedAt;
  await using hosts = await Hosts.start(AT_3, { body });
  await hosts.cluster.skip(DAY);
  const run = hosts.runs.at(iso(1, "03:00"), { system: hosts.system });
  assert.deepEqual(await run.result(), new Date(iso(1, "03:00")));
});

// Promise in workflows.md: After a downtime, the latest missed time runs once
test("after a downtime the latest missed time of a schedule runs, once", async () => {
  await using hosts = await Hosts.start(AT_3);
  await hosts.outage(3 * DAY + 5 * HOUR);
  assert.deepEqual(hosts.started, [iso(4, "03:00")]);
  await hosts.outage(HOUR);
  await hosts.cluster.skip(DAY);
  assert.deepEqual(hosts.started, [iso(4, "03:00"), iso(5, "03:00")]);
});

// Promise in workflows.md: A schedule starts one run for each planned time
test("a crash between the start of a planned run and the write of the next time starts no second run", async () => {
  await using hosts = await Hosts.start(AT_3, { body: (run) => run.plannedAt });
  hosts.onWrite = (key) => {
    if (!key.includes(iso(1, "03:00"))) return;
    hosts.cluster.kill(0);
    return never();
  };
  await hosts.cluster.skip(4 * HOUR);
  assert.equal(hosts.cluster.at(0).state, "killed");
  hosts.onWrite = () => {};
  await hosts.cluster.restart(0);
  await hosts.cluster.skip(DAY);
  assert.deepEqual(hosts.started, [iso(1, "03:00"), iso(2, "03:00")]);
});

// Promise in workflows.md: A schedule starts one run for each planned time
test("a planned run does not expire before its schedule has stored the next time", async () => {
  await using hosts = await Hosts.start(AT_3);
  hosts.options = { keepMs: 0 };
  await hosts.deploy(AT_3);
  await hosts.skipTo(iso(1, "02:59"));
  {
    const { follow } = Scheduler.prototype;
    using _ = replaced(Scheduler.prototype, "follow", async function (this: Scheduler) {
      await follow.call(this);
      await pause(100);
      if (hosts.started.length > 0) throw new Error("lost");
    });
    await hosts.cluster.advance(MINUTE + 20_000);
  }
  await hosts.skipTo(iso(1, "04:00"));
  assert.deepEqual(hosts.started, [iso(1, "03:00")]);
  assert.equal((await hosts.run(iso(1, "03:00")).status()).state, "not-started");
});

test("a run whose id is a future time expires, unless its schedule has that time", async () => {
  await using rig = await Rig.start(() => 1, { keepMs: 1_000, schedule: AT_3 });
  const run = rig.at("2090-05-05T10:11:12.345Z");
  const early = rig.at("2090-05-05T03:00:00.000Z");
  await Promise.all([run.start(), early.start()]);
  await rig.cluster.advance(20_000);
  assert.equal((await run.status()).state, "not-started");
  assert.equal((await early.status()).state, "done");
});

for (const overlap of ["allow", "skip"] as const) {
  test(`a planned run that cannot be started does not stall its schedule (${overlap})`, async () => {
    const begun: number[] = [];
    const body: Body = (run) => run.step("begin", () => begun.push(run.plannedAt!.getUTCSeconds()));
    const key = (id: unknown) => `${id}`.endsWith(":20.000Z") ? assert.fail("no key") : "one";
    await using rig = await Rig.start(body, {
      schedule: { cron: "10,20,30,50 * * * * *", overlap },
      concurrency: { perKey: 1, overlap: "wait", key },
    });
    await rig.cluster.advance(59_000);
    assert.match(begun.join(), /^10,(30,)?50$/);
  });

  test(`a planned run that cannot be started does not block a new schedule (${overlap})`, async () => {
    const key = (id: unknown) => `${id}`.endsWith(":10.000Z") ? assert.fail("no key") : "one";
    const schedule = { cron: "10 * * * * *", overlap };
    let count = 0;
    const body: Body = (run) => run.step("count", () => count++);
    await using rig = await Rig.start(body, {
      schedule,
      concurrency: { perKey: 1, overlap: "wait", key },
    });
    await rig.cluster.advance(15_000);
    schedule.cron = "55 * * * * *";
    await rig.deploy(body);
    await rig.cluster.advance(105_000);
    assert.ok(count > 0);
  });
}

// Promise in reference/workflows.md: The declaration alone sets, changes and removes a schedule
test("a schedule is set, changed and removed by the declaration alone", async () => {
  await using hosts = await Hosts.start(undefined);
  const nextRun = async () => {
    const [row] = await hosts.cluster.run(workflowRows(hosts.system, {}));
    return row?.nextRunAt && new Date(row.nextRunAt).toISOString();
  };
  assert.deepEqual([hosts.writes, await nextRun()], [0, undefined]);
  await hosts.deploy(AT_4);
  assert.equal(await nextRun(), iso(1, "04:00"));
  await hosts.cluster.skip(DAY);
  await hosts.deploy(AT_3);
  assert.equal(await nextRun(), iso(2, "03:00"));
  await hosts.cluster.skip(DAY);
  await hosts.deploy({ ...AT_3, timeZone: "Europe/Berlin" });
  await hosts.cluster.skip(DAY);
  await hosts.deploy(undefined);
  assert.equal(await nextRun(), undefined);
  await hosts.cluster.skip(2 * DAY);
  assert.deepEqual(hosts.started, [iso(1, "04:00"), iso(2, "03:00"), iso(3, "02:00")]);
  const keys = await Array.fromAsync(pul.entity("workflow-w").keys({ system: hosts.system }));
  assert.deepEqual([keys, hosts.warnings], [hosts.started, []]);
});

test("a schedule that is declared again in a running process takes effect", async () => {
  await using hosts = await Hosts.start(AT_4);
  hosts.schedule = AT_3;
  hosts.declare(hosts.system);
  await hosts.cluster.skip(DAY);
  assert.deepEqual(hosts.started, [iso(1, "03:00")]);
});

// Promise in reference/workflows.md: The declaration alone sets, changes and removes a schedule
test("a new or changed schedule catches nothing up", async () => {
  await using hosts = await Hosts.start(undefined);
  hosts.schedule = AT_3;
  await hosts.outage(5 * HOUR);
  hosts.schedule = { cron: "0 3,4 * * *" };
  await hosts.outage(DAY);
  assert.deepEqual(hosts.started, []);
  await hosts.cluster.skip(DAY);
  assert.deepEqual(hosts.started, [iso(3, "03:00"), iso(3, "04:00")]);
});

// Promise in reference/workflows.md: A changed schedule applies a minute after the last old host has left
test("a deploy at a time that both schedules have does not lose that time", async () => {
  await using hosts = await Hosts.start(AT_3);
  await hosts.skipTo(iso(1, "02:59"));
  hosts.schedule = { cron: "0 3,15 * * *" };
  await hosts.outage(MINUTE + 10_000);
  assert.deepEqual(hosts.started, [iso(1, "03:00")]);
});

for (const kind of ["members", "replicas"]) {
  // Promise in reference/workflows.md: A changed schedule applies a minute after the last old host has left
  test(`a minute after the last old host has left, the new schedule holds (${kind})`, async () => {
    const OFTEN = { cron: "*/10 * * * * *" };
    const SHIFTED = { cron: "5,15,25,35,45,55 * * * * *" };
    await using hosts = await Hosts.start(undefined, { size: 2, areReplicas: kind === "replicas" });
    // Node 0 is deployed to first. Node 1 then stays for a while, and just leaves.
    for (const [schedule, digit] of [[OFTEN, "0"], [SHIFTED, "5"], [undefined]] as const) {
      await hosts.deploy(schedule);
      await hosts.cluster.advance(65_000);
      await hosts.cluster.stop(1);
      await hosts.cluster.advance(MINUTE);
      hosts.started.length = 0;
      await hosts.cluster.advance(20_000);
      const lastDigits = hosts.started.map((id) => String(id).at(18));
      assert.deepEqual(lastDigits, digit === undefined ? [] : [digit, digit]);
      await hosts.cluster.restart(1);
    }
  });
}

// Promise in workflows.md: A schedule starts one run for each planned time
test("replicas with one schedule start each planned run once", async () => {
  await using hosts = await Hosts.start(AT_3, { size: 3, areReplicas: true });
  await hosts.cluster.skip(3 * DAY);
  assert.deepEqual(hosts.started, [1, 2, 3].map((day) => iso(day, "03:00")));
});

test("a schedule writes nothing between its times, and is no run", async () => {
  await using hosts = await Hosts.start(AT_3);
  await hosts.cluster.advance(2 * MINUTE);
  await hosts.deploy(AT_3);
  assert.equal(hosts.writes, 1);
  const { runs, system } = hosts;
  assert.deepEqual(await Array.fromAsync(runs.keys({ system })), []);
  assert.deepEqual(await Array.fromAsync(runs.list({ system })), []);
  assert.deepEqual(await runs.counts({ system }), NO_RUNS);
  const [row] = await hosts.cluster.run(workflowRows(system, {}));
  assert.deepEqual([row?.runs, row?.awake], [0, 0]);
  assert.throws(() => runs.at("$pulsing:schedule"), /it is reserved/);
});

test("scheduled runs keep to the limits of their workflow", async () => {
  await using cluster = await TestCluster.start(1, { storage: "sqlite:./data" });
  const { system } = cluster.at(0);
  const concurrency = { perKey: () => 0 };
  const runs = pul.workflow("w", () => {}, {
    system,
    concurrency,
    schedule: { cron: "* * * * *" },
  });
  await cluster.advance(2 * MINUTE + 5_000);
  assert.deepEqual(await runs.counts(), { ...NO_RUNS, queued: 2 });
});

test("a schedule does not keep a simulation from reporting a call that hangs", async () => {
  await using hosts = await Hosts.start(AT_3, { body: (run) => run.waitFor("never") });
  const run = hosts.runs.at("r", { system: hosts.system });
  await run.start();
  await assert.rejects(run.result(), /the test still waits/);
});

test("a malformed schedule is refused at once, and a date that never comes is logged", async () => {
  const declare = (schedule: unknown) => () =>
    pul.workflow("w", () => {}, { schedule: schedule as pul.WorkflowSchedule });
  assert.throws(declare("0 3 * * *"), /"schedule"/);
  assert.throws(declare({}), /"cron"/);
  assert.throws(declare({ cron: "0 3 * *" }), /5 or 6 fields/);
  assert.throws(declare({ cron: "0 25 * * *" }), {
    name: "RangeError",
    message: /^Cannot use cron "0 25 \* \* \*" for workflow "w": its hour is "25", expected/,
  });
  assert.throws(declare({ cron: "0 18 ? * MON-FRI *" }), /six fields begin with the second/);
  assert.throws(declare({ ...AT_3, timeZone: "Berlin" }), /IANA time zone/);
  assert.throws(declare({ ...AT_3, overlap: "queue" }), /"overlap".*"skip"/);
  assert.throws(declare({ ...AT_3, everyMs: 1 }), /"everyMs"/);
  assert.throws(() => chat("c", () => "", { schedule: AT_3 } as object), /"schedule"/);
  await using hosts = await Hosts.start({ cron: "0 3 30 2 *" });
  assert.match(hosts.warnings.join("\n"), /cannot be applied: .*it matches no date/);
});

/** How many failed runs the dashboard reports. */
async function failedRuns({ cluster }: Hosts): Promise<number> {
  await cluster.advance(5_000);
  const overview = await viewerOf(cluster).text("view=overview");
  return Number(/Failed runs workflow w (\d+)/.exec(overview)?.[1] ?? 0);
}

test("a business error is logged and counted in a scheduled run, but not in one that somebody has started", async () => {
  const refuse = () => Promise.reject(new pul.PulsingBusinessError(401, "no token"));
  const body: Body = (run, round = 1) => round < 2 ? run.continueWith(2) : run.step("up", refuse);
  await using hosts = await Hosts.start(AT_3, { body });
  await hosts.run("by-hand").start();
  await assert.rejects(hosts.run("by-hand").result(), /no token/);
  assert.deepEqual([hosts.warnings, await failedRuns(hosts)], [[], 0]);
  await hosts.skipTo(iso(1, "04:00"));
  assert.match(hosts.warnings.join("\n"), /^a workflow has failed: .*no token$/);
  assert.equal(await failedRuns(hosts), 1);
});

test("a scheduled run is reported if its child is cancelled, but not if it is cancelled itself", async () => {
  const body: Body = (run) => run.plannedAt ? run.child("c", pul.workflow("w")) : run.waitFor("go");
  await using hosts = await Hosts.start(AT_3, { body });
  await hosts.skipTo(iso(2, "04:00"));
  await hosts.run(iso(1, "03:00")).cancel();
  await hosts.cluster.advance(5_000);
  assert.deepEqual([hosts.warnings, await failedRuns(hosts)], [[], 0]);
  await hosts.run([iso(2, "03:00"), "c#1"]).cancel();
  await hosts.cluster.advance(5_000);
  assert.match(hosts.warnings.join("\n"), /^a workflow has failed: .*cancelled[^\n]*$/);
  assert.equal(await failedRuns(hosts), 1);
});

test("a schedule in the form of AWS is refused, with the fields to write", () => {
  const declare = () => pul.workflow("bill", () => {}, { schedule: { cron: "0 10 * * ? *" } });
  assert.throws(declare, { name: "RangeError", message: /write "0 10 \* \* \*"/ });
});
