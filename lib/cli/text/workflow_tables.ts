/** Workflows, runs and steps as text. */

import { shownKey } from "../../survey/entity_queries.ts";
import { age, counted } from "../../survey/number_formats.ts";
import { preview } from "../../survey/plain_value.ts";
import { RUN_STATES } from "../../survey/run_lists.ts";
import { type InspectedRun, valuesOf } from "../../survey/run_values.ts";
import {
  failuresOf,
  outlookOf,
  pauseText,
  pendingCancelOf,
  RUN_TONES,
  shownState,
  type Span,
  type Stateful,
  stepLabel,
  timeTaken,
  untakenIn,
  type WorkflowRow,
} from "../../survey/workflow_queries.ts";
import type { ListedState, RunCounts, RunRow, StepStatus } from "../../workflow/workflow_types.ts";
import { alarm, figure } from "./cluster_tables.ts";
import { type Line, toned } from "./style.ts";
import { type Column, table } from "./table.ts";

/** The characters that are shown of a value, however wide the terminal is. */
const MAX_VALUE_LENGTH = 200;

const WORKFLOW_COLUMNS: readonly Column<WorkflowRow>[] = [
  { title: "WORKFLOW", rank: 0, cell: ({ name }) => name },
  { title: "BACKEND", rank: 1, cell: ({ backend }) => backend },
  figure("HOSTS", 2, ({ hosts }) => hosts),
  figure("RUNS", 0, ({ runs }) => runs),
  alarm("PAUSED", 0, ({ paused }) => paused, "bad"),
  figure("IN MEMORY", 3, ({ awake }) => awake),
];

export function workflowTable(rows: readonly WorkflowRow[], width: number): Line[] {
  return rows.length > 0 ? table(WORKFLOW_COLUMNS, rows, width) : [["No workflows."]];
}

/** A paused run has its reason below it, which is never cut. */
export function runTable(rows: readonly RunRow[], now: number, width: number): Line[] {
  const id: Column<RunRow> = { title: "RUN", rank: 0, cell: ({ id }) => shownKey(id) };
  if (rows.length === 0) return [["No runs."]];
  const [titles = [], ...lines] = table([id, ...spanColumns(now)], rows, width);
  const runLines = lines.flatMap((line, at) => {
    const paused = rows[at]?.paused;
    return paused ? [line, ["  ", toned("bad", pauseText(paused, now))]] : [line];
  });
  return [titles, ...runLines];
}

export function countTable(counts: RunCounts, width: number): Line[] {
  const columns: Column<ListedState>[] = [
    { title: "STATE", rank: 0, cell: (state) => toned(RUN_TONES[state], state) },
    figure("RUNS", 0, (state) => counts[state]),
  ];
  return table(columns, RUN_STATES, width);
}

/** The state of a run, and its steps. Errors are never cut, and values take one line. */
export function runReport(status: InspectedRun, now: number, width: number): Line[] {
  const { paused, steps, stepCount, error, endedAt } = status;
  const remarks = [pendingCancelOf(status, now), untakenIn(status)].filter((one) =>
    one !== undefined
  );
  const shown = steps.length < stepCount ? `, the last ${steps.length} are shown` : "";
  const time = `${endedAt === undefined ? "started" : "after"} ${timeTaken(status, now)}`;
  const columns: Column<StepStatus>[] = [
    { title: "STEP", rank: 0, cell: stepLabel },
    { title: "KIND", rank: 4, cell: ({ kind }) => toned("dim", kind) },
    ...spanColumns(now),
    figure("ATTEMPTS", 1, ({ kind, attempts }) => kind === "step" ? attempts : undefined),
  ];
  const [titles = [], ...rows] = table(columns, steps, width);
  const stepLines = steps.flatMap((step, at): Line[] => {
    const outlook = outlookOf(status, step, now);
    const failures = failuresOf(step).map((text) => ["  ", toned("bad", text)]);
    const value = "value" in step ? [valueLine("  ", step.value, width)] : [];
    return [
      rows[at] ?? [],
      ...failures,
      ...value,
      ...outlook ? [["  ", toned("warn", outlook)]] : [],
    ];
  });
  return [
    [
      tonedState(status),
      `${endedAt === undefined ? `, ${time} ago` : ` ${time}`}; ${
        counted(stepCount, "step")
      }${shown}`,
    ],
    ...error === undefined ? [] : [[toned("bad", error)]],
    ...paused === undefined ? [] : [[toned("bad", pauseText(paused, now))]],
    ...remarks.map((remark) => [toned("warn", remark)]),
    ...valuesOf(status).map(([title, value]) => valueLine(`${title}: `, value, width)),
    ...steps.length === 0 ? [] : [[], titles, ...stepLines],
  ];
}

/** The state of a run or a step, in its colour. */
export function tonedState(run: Stateful): Line[number] {
  const state = shownState(run);
  return toned(RUN_TONES[state], state);
}

function valueLine(title: string, value: unknown, width: number): Line {
  return [title, toned("dim", preview(value, Math.min(MAX_VALUE_LENGTH, width - title.length)))];
}

function spanColumns(now: number): Column<Span & Stateful>[] {
  const started = ({ startedAt = now }: Span) => `${age(Math.max(0, now - startedAt))} ago`;
  return [
    { title: "STATE", rank: 0, cell: tonedState },
    { title: "STARTED", rank: 3, isNumber: true, cell: started },
    { title: "TIME", rank: 2, isNumber: true, cell: (span) => timeTaken(span, now) },
  ];
}
