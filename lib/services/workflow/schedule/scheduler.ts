/**
 * The entity that starts the runs of a workflow's `schedule`.
 *
 * It is an entity of the runs' class under a reserved key, with one stored timer. That timer and
 * the workflow's hosts call the same method, `follow`, which applies the `schedule` that the key's
 * owner has declared. The host of a workflow without a schedule never calls it. If a timer is left
 * over from an earlier declaration, the entity deletes itself when that timer fires.
 *
 * @module
 */

import { SCHEDULE_KEY } from "../../entity/key.ts";
import {
  attachSideWork,
  type EntityInstance,
  loadCron,
  type ScheduleHost,
  type SideWork,
} from "../../entity/workflow_support.ts";
import { admitFormat3 } from "../journal/journal_format.ts";
import { callRun } from "../messages/run_calls.ts";
import type { WorkflowDefinition } from "../workflow_types.ts";
import { planSchedule, type StoredSchedule } from "./planned_times.ts";

/** The name of the timer and of the method that it calls. Both are stored, so it is fixed. */
const TIMER = "followSchedule";
const FEATURE = 'the option "schedule"';

/** The part of the entity's state that only the scheduler has. */
export interface SchedulerState {
  schedule?: StoredSchedule;
}

/** Keeps the schedule of one workflow, from `onStart` of its entity until `onStop`. */
export class Scheduler implements SideWork {
  readonly isBusy = false;
  readonly #entity: EntityInstance;
  readonly #fields: { readonly state: SchedulerState };
  readonly #definition: WorkflowDefinition;

  constructor(fields: { readonly state: SchedulerState }, definition: WorkflowDefinition) {
    this.#entity = attachSideWork(this);
    this.#fields = fields;
    this.#definition = definition;
  }

  /**
   * Starts the run that is due, and stores the next time. It writes nothing if neither has changed.
   *
   * After a crash between the two, the start is repeated, and the run's id makes that harmless.
   */
  async follow(): Promise<void> {
    const entity = this.#entity;
    const { name: workflow, schedule: declared } = this.#definition;
    if (declared === undefined) return entity.delete();
    admitFormat3({ env: { workflow, entity } }, FEATURE);
    await loadCron();
    const now = entity.services.clock.wallTime();
    const { plannedAt, schedule } = planSchedule(declared, this.#fields.state.schedule, now);
    if (plannedAt !== undefined) {
      const to = { workflow, id: new Date(plannedAt).toISOString() };
      await callRun(entity.services, { to, method: "startPlanned", argument: plannedAt });
    }
    this.#fields.state.schedule = schedule;
    entity.setTimer(TIMER, schedule.nextAt);
  }

  finish(): undefined {}
}

/**
 * Lets the scheduler follow the declaration, if this host owns it.
 *
 * @throws Kind `"unsupported"` beside a host before 0.5.0, whichever host owns the scheduler.
 */
export async function keepSchedule(workflow: string, host: ScheduleHost): Promise<void> {
  admitFormat3({ env: { workflow, entity: host } }, FEATURE);
  if (!host.ownsSchedule) return;
  const to = { workflow, id: SCHEDULE_KEY };
  await callRun(host.services, { to, method: TIMER, argument: undefined });
}
