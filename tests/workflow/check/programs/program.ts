/** Workflows as data, drawn from a seed. `interpreter.ts` runs them. */

import type { Draws } from "../../../robustness/simulation/draws.ts";

/** One call of `run`. Its name is its kind and a number, such as `"step-3"`. */
export type Call =
  & { readonly name: string }
  & (
    | {
      readonly kind: "step";
      readonly ms: number;
      /** Whether the first call fails only its attempt, or the step until its run is retried. */
      readonly fails: "never" | "attempt" | "step";
      readonly cancellable: boolean;
      readonly retryForMs?: number;
    }
    | { readonly kind: "sleep"; readonly ms: number }
    | { readonly kind: "wait"; readonly timeoutMs: number; readonly catchesTimeout: boolean }
    | { readonly kind: "child"; readonly program: Program; readonly timeoutMs: number }
  );

export type Program =
  | Call
  | { readonly kind: "sequence" | "all" | "allSettled"; readonly parts: readonly Program[] }
  /** `ifFirst` follows if the first part wins. */
  | { readonly kind: "race"; readonly parts: readonly Program[]; readonly ifFirst?: Program }
  /** `"undo"` is a `catch` that throws the error again. */
  | {
    readonly kind: "catch" | "undo" | "finally";
    readonly body: Program;
    readonly handler: Program;
  }
  /** `"abort"` aborts the calls of its body in a `finally`. `"detach"` does not await its body. */
  | { readonly kind: "abort" | "detach"; readonly body: Program }
  /** Throws right after it has begun `asked`. */
  | { readonly kind: "throw"; readonly asked: Program; readonly isBusiness: boolean }
  | { readonly kind: "throwIfCancelled" }
  /** The code of this version has replaced `before` with `after`, for the runs that it starts. */
  | {
    readonly kind: "since";
    readonly version: number;
    readonly before: Program;
    readonly after: Program;
  };

/** An `"any"` program is only deterministic. A `"sound"` one succeeds if it is retried enough. */
export type Style = "any" | "sound";

/** The highest version that a program has a branch for. */
export const LAST_VERSION = 3;

const NOTHING: Program = { kind: "sequence", parts: [] };

/** @param generations How many levels of children the program may have. */
export function drawProgram(draws: Draws, style: Style, generations = 2): Program {
  let calls = 0;
  const oneIn = (count: number) => draws.int(1, count) === 1;
  const several = (draw: () => Program) => Array.from({ length: oneIn(4) ? 3 : 2 }, draw);
  const sharesNames = style === "any" && oneIn(3);

  function nameFor(kind: Call["kind"]): string {
    calls++;
    return `${kind}-${sharesNames ? 1 : calls}`;
  }

  function step(): Call {
    return {
      kind: "step",
      name: nameFor("step"),
      ms: draws.pick([0, 0, 100, 900]),
      fails: oneIn(style === "any" ? 3 : 6) ? draws.pick(["attempt", "step", "step"]) : "never",
      cancellable: !oneIn(5),
      ...style === "any" && oneIn(3) && { retryForMs: draws.pick([300, 60_000]) },
    };
  }

  function call(): Call {
    const kind = draws.pick(["step", "step", "sleep", "wait", "wait", "child"] as const);
    if (kind === "sleep") return { kind, name: nameFor(kind), ms: draws.pick([0, 500, 2_500]) };
    if (kind === "wait") {
      const timeoutMs = draws.pick([500, 4_000, Infinity, Infinity]);
      return { kind, name: nameFor(kind), timeoutMs, catchesTimeout: style === "sound" };
    }
    if (kind === "step" || generations === 0) return step();
    const program = drawProgram(draws, style, generations - 1);
    const timeoutMs = style === "any" && oneIn(2) ? draws.pick([0, 500, 4_000]) : Infinity;
    return { kind, name: nameFor(kind), program, timeoutMs };
  }

  function part(depth: number): Program {
    if (depth === 0) return call();
    const inner = () => part(draws.int(0, depth - 1));
    const optional = () => oneIn(3) ? NOTHING : inner();
    const all = (): Program => ({ kind: "all", parts: several(inner) });
    const race = (): Program => ({ kind: "race", parts: several(inner), ifFirst: optional() });
    const since = (): Program => {
      const version = draws.int(2, LAST_VERSION);
      return { kind: "since", version, before: optional(), after: optional() };
    };
    const shapes: Record<Style | "both", (() => Program)[]> = {
      both: [
        all,
        () => ({ kind: "sequence", parts: several(inner) }),
        () => ({ kind: "abort", body: all() }),
      ],
      sound: [
        all,
        since,
        since,
        () => ({ kind: "abort", body: { kind: "race", parts: several(call) } }),
        () => ({ kind: draws.pick(["undo", "finally"]), body: inner(), handler: step() }),
      ],
      any: [
        race,
        () => ({ kind: "abort", body: race() }),
        () => ({ kind: "allSettled", parts: several(inner) }),
        () => ({ kind: "catch", body: part(depth - 1), handler: optional() }),
        () => ({ kind: "undo", body: part(depth - 1), handler: inner() }),
        () => ({ kind: "finally", body: part(depth - 1), handler: inner() }),
        () => ({ kind: "detach", body: inner() }),
        () => ({ kind: "throw", asked: optional(), isBusiness: oneIn(3) }),
        () => ({ kind: "sequence", parts: [inner(), { kind: "throwIfCancelled" }] }),
      ],
    };
    return draws.pick([...shapes.both, ...shapes[style]])();
  }

  const depth = style === "any" ? generations + 1 : generations;
  return {
    kind: "sequence",
    parts: [step(), ...several(() => part(depth))].slice(draws.int(0, 1)),
  };
}
