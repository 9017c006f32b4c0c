/**
 * The stream `follow` of a run: its output, with its progress at the right places between the
 * events. A reader learns that the run waits, is paused or has ended without asking again.
 *
 * @module
 */

import type { FollowedEvent, OutputEvent, RunProgress, RunStatus } from "../workflow_types.ts";
import { isOpen, pauseOf, type RunFields } from "./run_fields.ts";
import type { RunReader } from "./run_reader.ts";

/** How many of the newest steps a progress has. */
const NEWEST_STEPS = 256;

type Step = IteratorResult<OutputEvent>;

/**
 * Yields the stored output from an index on and the run's progress, and then each new event and
 * each change of the progress. The last event is the progress of a run that is not open.
 *
 * @param from With `Infinity` it yields no output.
 */
export async function* followRun(
  reader: RunReader,
  fields: RunFields,
  from: number,
): AsyncGenerator<FollowedEvent> {
  let output = reader.output(from);
  /** A read stays open across a change, so that it takes new events from their write. */
  let next: Promise<Step> | undefined;
  let count = from;

  function take(step: Step): OutputEvent[] {
    next = undefined;
    if (step.done) {
      output = reader.output(count); // the run had ended, and a retry has reopened it
      return [];
    }
    count++;
    return [step.value];
  }

  try {
    while (true) {
      const mark = markOf(fields);
      const progress = await progressOf(reader, fields);
      const hasChanged = () => markOf(fields) !== mark;
      while (count < progress.outputLength) yield* take(await (next ?? output.next()));
      yield { kind: "progress", index: progress.outputLength - 1, progress };
      if (!isOpen(progress)) return;

      // `Promise.race` would keep every event in memory until the change.
      let isOutdated = false;
      let onChange = () => {};
      reader.env.entity.followUntil(fields.journal, Infinity, hasChanged).next().then(() => {
        isOutdated = true;
        onChange();
      }, () => {}); // the read of the output fails as well
      while (!isOutdated) {
        const { promise, resolve, reject } = Promise.withResolvers<Step | undefined>();
        onChange = () => resolve(undefined);
        next ??= output.next();
        next.then(resolve, reject);
        const step = await promise;
        if (step === undefined || hasChanged()) break;
        yield* take(step);
      }
    }
  } finally {
    output.return(undefined).catch(() => {});
  }
}

/** Returns a text that changes with the progress. It stays the same while the run works. */
function markOf({ state: summary, journal, emitted }: RunFields): string {
  const { state } = summary;
  if (state === "running") return state;
  return `${state} ${pauseOf(summary)?.at} ${journal.length} ${emitted.length}`;
}

/** Reads the journal only if the run has begun, and now waits for something. */
async function progressOf(reader: RunReader, fields: RunFields): Promise<RunProgress> {
  const { state } = fields.state;
  const isHeldUp = state === "waiting" || (state === "queued" && fields.journal.length > 1);
  if (isHeldUp) return await reader.status(NEWEST_STEPS) as RunStatus; // it has no query
  return { state, outputLength: fields.emitted.length, waitingFor: [], steps: [] };
}
