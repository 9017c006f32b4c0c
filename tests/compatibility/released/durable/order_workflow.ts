/**
 * A workflow whose runs stop at a chosen stage. Today and the releases run this same file.
 *
 * @module
 */

import type { StepContext, StepOptions, WorkflowContext } from "../../../../mod.ts";
import { pul } from "../package.ts";

/** Longer than a test may take. A successor's clock is further ahead than that. */
export const PAUSE_MS = 300_000;
/** No clock of a test reaches it. */
const LONG_MS = 30 * 86_400_000;

/** Stands for arguments, results, events and output: plain data that JSON cannot hold. */
export const VALUE: unknown = {
  at: new Date(7),
  sum: 2n ** 70n,
  tags: new Set([Uint8Array.of(1)]),
};

/** Where a run stops in the first process. */
export type Stage =
  | "done"
  | "in a step"
  | "in a retry pause"
  | "in a long retry pause"
  | "asleep"
  | "long asleep"
  | "waiting with a timeout"
  | "waiting"
  | "failed"
  | "cancelled"
  | "cleaning up";

/** One call of a step's function. */
export interface Effect {
  /** The id of the run. */
  readonly run: string;
  readonly step: string;
  readonly stepId: string;
  readonly attempt: number;
}

/** What the steps of one process share. */
export interface Workshop {
  /** Whether the steps at which runs shall stop hang or fail here. They succeed in a successor. */
  readonly isFirst: boolean;
  readonly effects: Effect[];
  /** Resolves when the node has begun to shut down. */
  readonly leaving: Promise<void>;
}

/** A run, and the process in which it is. */
interface Place extends Workshop {
  readonly run: WorkflowContext;
}

/** The middle of the workflow, by the stage at which it stops in the first process. */
const MIDDLES: Record<Stage, (place: Place) => Promise<unknown>> = {
  done: () => Promise.resolve("at once"),
  "in a step": (place) => step(place, "work", (context) => emitAndHang(place, context)),
  "in a retry pause": (place) => failOnce(place, PAUSE_MS),
  "in a long retry pause": (place) => failOnce(place, LONG_MS),
  asleep: ({ run }) => run.sleep("nap", { afterMs: PAUSE_MS }),
  "long asleep": ({ run }) => run.sleep("nap", { afterMs: LONG_MS }),
  "waiting with a timeout": ({ run }) =>
    run.waitFor("never", { timeoutMs: PAUSE_MS }).catch((error) => error.name),
  async waiting({ run }) {
    // The loser of the race has its event by the time of a replay, and must lose again.
    const slow = run.waitFor("slow");
    const winner = await Promise.race([slow, run.waitFor("fast")]);
    const approval = await run.waitFor("approval", { timeoutMs: LONG_MS });
    return [winner, await slow, approval, await run.waitFor("early"), await run.waitFor("early")];
  },
  failed: (place) =>
    step(place, "work", ({ stepId }) => {
      const calls = place.effects.filter((effect) => effect.stepId === stepId).length;
      if (place.isFirst && calls === 1) throw new pul.PulsingBusinessError(402, "no", VALUE);
      return "repaired";
    }),
  async cancelled(place) {
    try {
      await place.run.waitFor("never");
    } finally {
      await step(place, "undo", () => {});
    }
  },
  async "cleaning up"(place) {
    try {
      await place.run.waitFor("never");
    } finally {
      await step(place, "undo", (context) => emitAndHang(place, context));
    }
  },
};

/** All stages. */
export const STAGES = Object.keys(MIDDLES) as Stage[];

/** Runs some steps, the middle of its stage, and a last step. Returns all that they gave it. */
export async function order(
  workshop: Workshop,
  run: WorkflowContext,
  stage: Stage,
  argument: unknown,
): Promise<unknown> {
  const place = { ...workshop, run };
  const first = await step(place, "first", async ({ emit }) => {
    await emit(VALUE);
    return VALUE;
  });
  const repeated = await Promise.all([1, 2].map((n) => step(place, "repeated", () => n)));
  const caught = await step(place, "caught", () => {
    throw new RangeError("out of stock", { cause: new Error("deep") });
  }, { attempts: 1 }).catch((error) => [error.name, error.message, error.cause.message]);
  const middle = await MIDDLES[stage](place);
  await step(place, "last", ({ emit }) => emit("end"));
  return { argument, first, repeated, caught, middle };
}

/** `run.step`, which notes each call of its function. */
function step<T>(
  { run, effects }: Place,
  name: string,
  body: (context: StepContext) => T,
  options?: StepOptions,
): Promise<Awaited<T>> {
  return run.step(name, (context) => {
    const { stepId, attempt } = context;
    effects.push({ run: String(run.id), step: name, stepId, attempt });
    return body(context);
  }, options);
}

/** In the first process it hangs until the shutdown, and then fails as a call to that node would. */
async function emitAndHang({ isFirst, leaving }: Place, { emit }: StepContext): Promise<string> {
  await emit(isFirst ? "draft" : "final");
  if (!isFirst) return "worked";
  await leaving;
  throw new pul.PulsingRuntimeError("Cannot work: the node shuts down", { kind: "shutdown" });
}

function failOnce(place: Place, pauseMs: number): Promise<number> {
  return step(place, "work", ({ attempt }) => {
    if (attempt === 1) throw new TypeError("not yet");
    return attempt;
  }, { minBackoffMs: pauseMs });
}
