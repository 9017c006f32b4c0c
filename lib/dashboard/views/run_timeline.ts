/** The steps of a run on one axis of time, with a bar for each attempt. */

import {
  failuresOf,
  outlookOf,
  RUN_TONES,
  stepLabel,
  timeTaken,
} from "../../survey/workflow_queries.ts";
import { counted } from "../../survey/number_formats.ts";
import { preview } from "../../survey/plain_value.ts";
import type { RunStatus, StepStatus } from "../../workflow/workflow_types.ts";
import { type Html, markup, type Part } from "../page/html.ts";
import { toned } from "../page/parts.ts";

/** The most that one pause takes of the axis, relative to all the time in which steps ran. */
const PAUSE_SHARE = 0.3;
/** Percent of the axis that a bar has at least. */
const MIN_BAR = 0.8;
/** The characters that are shown of the value of a step. */
const MAX_VALUE_LENGTH = 300;

/** The position on the axis, from 0 to 1, of each start and end time. */
export interface Axis {
  readonly places: ReadonlyMap<number, number>;
  readonly isShortened: boolean;
}

/** @param actionFor What the viewer can do with a step. It is shown below that step. */
export function timeline(
  status: RunStatus,
  now: number,
  actionFor: (step: StepStatus) => Part,
): Html {
  const { steps } = status;
  const axis = axisOf(steps, now);
  const rows = steps.map((step) =>
    row(step, axis, { now, outlook: outlookOf(status, step, now), action: actionFor(step) })
  );
  return markup`<div class="timeline">${rows}${
    axis.isShortened && markup`<p class="legend dim">Long waits are drawn shorter.</p>`
  }</div>`;
}

/** Shortens the pauses in which no step ran. A wait of a day would leave no room for the steps. */
export function axisOf(steps: readonly StepStatus[], now: number): Axis {
  const attempts = steps.flatMap(({ history }) => history);
  const ends = [...steps, ...attempts].flatMap((
    { startedAt, endedAt = now },
  ) => [startedAt, endedAt]);
  const times = [...new Set(ends)].sort((a, b) => a - b);
  const stretches = times.map((to, at) => {
    const from = times[at - 1] ?? to;
    const isBusy = attempts.some(({ startedAt, endedAt = now }) =>
      startedAt <= from && to <= endedAt
    );
    return { to, ms: to - from, isBusy };
  });
  const busyMs = stretches.reduce((total, { ms, isBusy }) => total + (isBusy ? ms : 0), 0);
  const pauseMs = busyMs > 0 ? PAUSE_SHARE * busyMs : Infinity;
  let length = 0;
  const places = stretches.map(({ to, ms, isBusy }) => {
    length += isBusy ? ms : Math.min(ms, pauseMs);
    return [to, length] as const;
  });
  return {
    places: new Map(places.map(([time, place]) => [time, place / (length || 1)])),
    isShortened: stretches.some(({ ms, isBusy }) => !isBusy && ms > pauseMs),
  };
}

function row(
  step: StepStatus,
  { places }: Axis,
  { now, outlook, action }: { now: number; outlook: string | undefined; action: Part },
): Html {
  const { kind, state, attempts, history } = step;
  const bar = (tone: string, span: Pick<StepStatus, "startedAt" | "endedAt">, label: string) => {
    const [from = 0, to = 0] = [span.startedAt, span.endedAt ?? now].map((at) => places.get(at));
    const [x, width] = [from, Math.max(0, to - from)].map((share) => share * (100 - MIN_BAR));
    return markup`<rect class="${tone}" height="10" rx="2" x="${x?.toFixed(1)}%"
      width="${((width ?? 0) + MIN_BAR).toFixed(1)}%">
      <title>${label}, ${timeTaken(span, now)}</title></rect>`;
  };
  const bars = [
    bar(`pause ${state === "waiting" ? "warn" : "dim"}`, step, kind),
    history.map((one) => bar(RUN_TONES[one.state], one, `attempt ${one.state}`)),
  ];
  const remark = kind !== "step" ? kind : attempts > 1 && counted(attempts, "attempt");
  return markup`<div class="stage">
    <span class="name">${stepLabel(step)}${remark && toned("badge dim", remark)}</span>
    <span>${toned(`pill ${RUN_TONES[state]}`, state)}</span>
    <svg role="img" aria-label="${stepLabel(step)} on the timeline">${bars}</svg>
    <span class="number">${timeTaken(step, now)}</span>
    ${failuresOf(step).map((text) => markup`<p class="bad">${text}</p>`)}
    ${
    "value" in step &&
    markup`<p class="dim"><code>${preview(step.value, MAX_VALUE_LENGTH)}</code></p>`
  }
    ${outlook && markup`<p class="warn">${outlook}</p>`}
    ${action}
  </div>`;
}
