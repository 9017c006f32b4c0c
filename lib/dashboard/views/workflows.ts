/** Workflows, their runs by state, and the timeline of one run. */

import { parseKey, shownKey } from "../../survey/entity_queries.ts";
import { count, counted } from "../../survey/number_formats.ts";
import { timeLimit } from "../../survey/timeout_signal.ts";
import {
  findWorkflow,
  pendingCancelOf,
  RUN_STATES,
  RUN_TONES,
  type RunRow,
  runRows,
  timeTaken,
  untakenIn,
  type WorkflowRow,
  workflowRows,
} from "../../survey/workflow_queries.ts";
import { hostOf } from "../../system/services/service_host.ts";
import { workflow } from "../../workflow/workflow.ts";
import type { RunStatus } from "../../workflow/workflow_types.ts";
import { type Html, markup } from "../page/html.ts";
import {
  button,
  card,
  type Column,
  empty,
  figure,
  link,
  note,
  search,
  table,
  time,
  toned,
} from "../page/parts.ts";
import { linkTo } from "../place.ts";
import type { Scene, View } from "../view.ts";
import { timeline } from "./run_timeline.ts";

/** The most runs that are read for one screen. Each costs a call: there is no index by state. */
const MAX_RUNS = 300;
const MAX_STEPS = 200;

const COLUMNS: readonly Column<WorkflowRow>[] = [
  { title: "Workflow", cell: ({ name }) => link({ view: "workflows", name }, name) },
  { title: "Backend", cell: ({ backend }) => toned("dim", backend) },
  figure("Nodes", ({ hosts }) => hosts, { kind: "minor" }),
  figure("Runs", ({ runs }) => runs),
  figure("In memory", ({ awake }) => awake, { kind: "minor" }),
];

export const workflows: View = {
  survey: ({ name, key }) => name && key ? {} : { minIntervalMs: 10_000 }, // the list reads storages
  async render(scene) {
    const { system, place, timeoutMs } = scene;
    if (place.name && place.key) return await runCard(scene);
    const rows = await workflowRows(system, { timeoutMs });
    const name = (place.name ? rows.find((one) => one.name === place.name) : rows[0])?.name;
    const list = card("Workflows", table(COLUMNS, rows, "No node hosts a workflow."));
    return markup`${list}${name !== undefined && await runsCard(scene, name)}`;
  },
};

async function runsCard(scene: Scene, name: string): Promise<Html> {
  const { place } = scene;
  const now = hostOf(scene.system).clock.wallTime();
  const { runs, isComplete } = await firstRuns(scene, name);
  const inState = (state: string) => runs.filter((run) => state === "" || run.state === state);
  const filters = (["", ...RUN_STATES] as const).map((state) => {
    const { length } = inState(state);
    return markup`<a class="${length === 0 ? "dim" : state && RUN_TONES[state]}"
      href="${linkTo({ ...place, name, state })}" aria-current="${String(state === place.state)}">
      <span>${state || "all"} ${count(length)}</span></a>`;
  });
  const linkOf = (key: string) => link({ view: "workflows", name, key }, key);
  const columns: Column<RunRow>[] = [
    { title: "Run", cell: ({ id }) => linkOf(shownKey(id)) },
    { title: "State", cell: ({ state }) => toned(`pill ${RUN_TONES[state]}`, state) },
    { title: "Started", kind: "number minor", cell: ({ startedAt = NaN }) => time(startedAt) },
    { title: "Time", kind: "number", cell: (run) => timeTaken(run, now) },
  ];
  const shown = inState(place.state).sort((a, b) => (b.startedAt ?? 0) - (a.startedAt ?? 0));
  const body = [
    markup`<p class="keys">${filters}</p>`,
    table(columns, shown, "No such runs."),
    !isComplete && empty([
      `Only the first ${counted(runs.length, "run")} by id were read. Search for others, or use `,
      markup`<code>pulsing workflow ${name} --state ${place.state || "failed"}</code>`,
    ]),
  ];
  return card(`Runs of ${name}`, body, search(place, "prefix", "Ids that begin with"));
}

async function firstRuns({ system, place, timeoutMs }: Scene, name: string) {
  const { clock, ended } = hostOf(system);
  using limit = timeLimit(clock, "list the runs", { timeoutMs, signal: ended });
  const { signal } = limit;
  const { prefix } = place;
  const runs: RunRow[] = [];
  try {
    for await (const run of runRows(system, name, { prefix, timeoutMs, signal })) {
      if (runs.length === MAX_RUNS) return { runs, isComplete: false };
      runs.push(run);
    }
  } catch (error) {
    if (runs.length === 0) throw error;
    return { runs, isComplete: false };
  }
  return { runs, isComplete: true };
}

async function runCard(scene: Scene): Promise<Html> {
  const { system, place: { name, key }, timeoutMs, canSteer } = scene;
  const title = [link({ view: "workflows", name }, name), toned("dim", " / "), key];
  await findWorkflow(system, name, { timeoutMs, signal: hostOf(system).ended });
  const run = workflow(name).at(parseKey(key), { system }).$with({ timeoutMs });
  const status = await run.status({ lastSteps: MAX_STEPS });
  const { state, error, steps, stepCount } = status;
  const now = hostOf(system).clock.wallTime();
  if (state === "not-started") return card(title, empty("There is no run with this id."));
  const body = [
    error !== undefined && markup`<p class="alert bad">${error}</p>`,
    steps.length < stepCount && empty(`${counted(stepCount - steps.length, "step")} before these`),
    steps.length > 0 ? timeline(steps, now) : empty("No step has begun."),
    note(pendingCancelOf(status, now)),
    note(untakenIn(status)),
  ];
  return card(title, body, [
    canSteer && buttonsFor(scene, status),
    time(status.startedAt ?? NaN),
    markup`<span>${timeTaken(status, now)}</span>`,
    toned(`pill ${RUN_TONES[state]}`, state),
  ]);
}

/** A forced cancel is offered only when the usual one has not ended the run. */
function buttonsFor({ place }: Scene, { state, cancelledAt, endedAt }: RunStatus): Html[] {
  const run = { workflow: place.name, id: place.key };
  if (state === "failed") {
    const question = "Retry, and forget the steps that ran after the failure? They may run again.";
    return [
      button("Retry", { kind: "retryRun", ...run, force: false }),
      button("Force retry", { kind: "retryRun", ...run, force: true }, question),
    ];
  }
  if (endedAt !== undefined) return [];
  if (cancelledAt === undefined) {
    return [button("Cancel", { kind: "cancelRun", ...run, force: false }, "Cancel this run?")];
  }
  const question = "End this run at once, without the rest of its clean-up?";
  return [button("Force cancel", { kind: "cancelRun", ...run, force: true }, question)];
}
