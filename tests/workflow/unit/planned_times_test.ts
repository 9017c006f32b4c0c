import assert from "node:assert/strict";
import { loadCron, nextCronTime } from "../../../lib/services/entity/cron.ts";
import {
  planSchedule,
  previousTime,
} from "../../../lib/services/workflow/schedule/planned_times.ts";
import { test } from "../../harness.ts";

test("planSchedule finds the latest of a year of missed seconds", async () => {
  await loadCron();
  const declared = { cron: "* * * * * *", timeZone: "UTC" };
  const plannedAt = Date.UTC(2001, 0, 1, 7, 8, 9);
  const stored = { ...declared, nextAt: Date.UTC(2000, 0, 1) };
  const schedule = { ...declared, nextAt: plannedAt + 1_000 };
  for (const lateMs of [0, 1, 999]) {
    assert.deepEqual(planSchedule(declared, stored, plannedAt + lateMs), { plannedAt, schedule });
  }
});

test("planSchedule finds the time that counting finds, also while the clocks change", async () => {
  await loadCron();
  const timeZone = "Europe/Berlin";
  for (const cron of ["30 2 * * *", "*/40 * * * *", "15 2,3 * * *"]) {
    for (const change of [Date.UTC(2000, 2, 26, 1), Date.UTC(2000, 9, 29, 1)]) {
      const nextAt = nextCronTime(cron, timeZone, change - 26 * 3_600_000)!;
      const times = [nextAt];
      while (times.at(-1)! < change + 7_200_000) {
        times.push(nextCronTime(cron, timeZone, times.at(-1)!)!);
      }
      for (let now = change - 3_600_000; now < change + 7_200_000; now += 900_000) {
        const { plannedAt } = planSchedule({ cron, timeZone }, { cron, timeZone, nextAt }, now);
        assert.equal(plannedAt, times.findLast((time) => time <= now), `${cron} at ${now}`);
      }
    }
  }
});

test("previousTime undoes a step to the next time, also over years and while the clocks change", async () => {
  await loadCron();
  const timeZone = "Europe/Berlin";
  for (const cron of ["* * * * * *", "30 2 * * *", "*/40 * * * *", "0 0 29 2 *"]) {
    for (const change of [Date.UTC(2000, 2, 26, 1), Date.UTC(2000, 9, 29, 1)]) {
      let time = nextCronTime(cron, timeZone, change - 7_200_000)!;
      for (let steps = 0; steps < 5; steps++) {
        const nextAt = nextCronTime(cron, timeZone, time)!;
        assert.equal(previousTime({ cron, timeZone, nextAt }), time, `${cron} at ${nextAt}`);
        time = nextAt;
      }
    }
  }
  const first = { cron: "0 0 29 2 *", timeZone: "UTC", nextAt: Date.UTC(1972, 1, 29) };
  assert.equal(previousTime(first), undefined);
});

test("planSchedule repeats no time on a host whose clock is a few seconds behind", async () => {
  await loadCron();
  const declared = { cron: "* * * * * *", timeZone: "UTC" };
  const schedule = { ...declared, nextAt: Date.UTC(2000, 0, 1) };
  const plan = planSchedule(declared, schedule, schedule.nextAt - 4_000);
  assert.deepEqual(plan, { plannedAt: undefined, schedule });
});
