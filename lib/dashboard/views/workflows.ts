/** Workflows, their runs by state, and the timeline of one run. */

import { parseKey } from "../../survey/entity_queries.ts";
import { counted } from "../../survey/number_formats.ts";
import { preview } from "../../survey/plain_value.ts";
import { readTree } from "../../survey/run_tree.ts";
import { inspectRun, valuesOf } from "../../survey/run_values.ts";
import {
  findWorkflow,
  isOpenWait,
  pauseText,
  pendingCancelOf,
  timeTaken,
  untakenIn,
  withPausedCounts,
  type WorkflowRow,
  workflowRows,
} from "../../survey/workflow_queries.ts";
import { hostOf } from "../../system/services/service_host.ts";
import { workflow } from "../../workflow/workflow.ts";
import type { RunStatus, StepStatus } from "../../workflow/workflow_types.ts";
import { type Html, markup } from "../page/html.ts";
import {
  button,
  card,
  type Column,
  empty,
  figure,
  link,
  note,
  table,
  time,
  toned,
} from "../page/parts.ts";
import type { SteeringCommand } from "../steering.ts";
import type { Scene, View } from "../view.ts";
import { relatives, treeCard } from "./run_family.ts";
import { runsCard, statePill } from "./run_list.ts";
import { timeline } from "./run_timeline.ts";

const MAX_STEPS = 200;
/** The characters that are shown of the arguments or the result. */
const MAX_VALUE_LENGTH = 2_000;

const COLUMNS: readonly Column<WorkflowRow>[] = [
  { title: "Workflow", cell: ({ name }) => link({ view: "workflows", name }, name) },
  { title: "Backend", cell: ({ backend }) => toned("dim", backend) },
  figure("Nodes", ({ hosts }) => hosts, { kind: "minor" }),
  figure("Runs", ({ runs }) => runs),
  figure("Paused", ({ paused }) => paused, { tone: "bad" }),
  figure("In memory", ({ awake }) => awake, { kind: "minor" }),
];

export const workflows: View = {
  survey: ({ name, key }) => name && key ? {} : { minIntervalMs: 10_000 }, // the list reads storages
  async render(scene) {
    const { system, place, timeoutMs } = scene;
    if (place.name && place.key) return await runCard(scene);
    const rows = withPausedCounts(await workflowRows(system, { timeoutMs }), scene.snapshot);
    const name = (place.name ? rows.find((one) => one.name === place.name) : rows[0])?.name;
    const list = card("Workflows", table(COLUMNS, rows, "No node hosts a workflow."));
    return markup`${list}${name !== undefined && await runsCard(scene, name)}`;
  },
};

async function runCard(scene: Scene): Promise<Html> {
  const { system, place: { name, key }, timeoutMs, canSteer } = scene;
  const title = [link({ view: "workflows", name }, name), toned("dim", " / "), key];
  await findWorkflow(system, name, { timeoutMs, signal: hostOf(system).ended });
  const run = workflow(name).at(parseKey(key), { system }).$with({ timeoutMs });
  const status = await inspectRun(run, MAX_STEPS);
  const { state, error, paused, steps, stepCount } = status;
  const now = hostOf(system).clock.wallTime();
  if (state === "not-started") return card(title, empty("There is no run with this id."));
  const tree = await readTree(system, { workflow: name, id: parseKey(key), status }, { timeoutMs });
  const actionFor = (step: StepStatus) =>
    canSteer && isOpenWait(status, step) && eventForm(scene, step);
  const body = [
    error !== undefined && markup`<p class="alert bad">${error}</p>`,
    paused && markup`<p class="alert bad">${pauseText(paused, now)}</p>`,
    relatives(status, tree),
    valuesOf(status).map(([title, value]) =>
      markup`<p class="value"><b>${title}</b> <code>${preview(value, MAX_VALUE_LENGTH)}</code></p>`
    ),
    steps.length < stepCount && empty(`${counted(stepCount - steps.length, "step")} before these`),
    steps.length > 0 ? timeline(status, now, actionFor) : empty("No step has begun."),
    note(pendingCancelOf(status, now)),
    note(untakenIn(status)),
  ];
  const aside = [
    canSteer && [retryButtons(scene, status), cancelButtons(scene, status)],
    time(status.startedAt ?? NaN),
    markup`<span>${timeTaken(status, now)}</span>`,
    statePill(status),
  ];
  return markup`${card(title, body, aside)}${treeCard(tree, now)}`;
}

function retryButtons({ place }: Scene, { state, paused }: RunStatus): Html[] {
  if (state !== "failed" && !paused) return [];
  const run = { workflow: place.name, id: place.key };
  const question = paused
    ? "Continue without the recorded steps that the code does not ask for? A renamed step runs again, and code that throws fails the run."
    : "Retry, and forget the steps that ran after the failure? They may run again.";
  return [
    button("Retry", { kind: "retryRun", ...run, force: false }),
    button("Force retry", { kind: "retryRun", ...run, force: true }, question),
  ];
}

/** A forced cancel is offered only when the usual one has not ended the run. */
function cancelButtons({ place }: Scene, { cancelledAt, endedAt }: RunStatus): Html[] {
  const run = { workflow: place.name, id: place.key };
  if (endedAt !== undefined) return [];
  if (cancelledAt === undefined) {
    return [button("Cancel", { kind: "cancelRun", ...run, force: false }, "Cancel this run?")];
  }
  const question = "End this run at once, without the rest of its clean-up?";
  return [button("Force cancel", { kind: "cancelRun", ...run, force: true }, question)];
}

/** The value has no default, since it may decide about an approval. */
function eventForm({ place }: Scene, { name, step }: StepStatus): Html {
  const command: SteeringCommand = {
    kind: "send",
    workflow: place.name,
    id: place.key,
    event: name,
  };
  return markup`<form class="send" id="send ${place.name} ${place.key} ${step}"
    data-order="${JSON.stringify(command)}" autocapitalize="off" spellcheck="false">
    <input name="value" aria-label="Value of ${name}" placeholder="Value as JSON: true" required>
    <button class="primary">Send</button>
  </form>`;
}
