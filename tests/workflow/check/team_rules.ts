/** What children and limits promise, checked against the trace and the stored runs. */

import type * as pul from "../../../mod.ts";

export const LIMITS = { perKey: 3, total: 5 } as const;

/** What a run does: some work, its children, perhaps a pause and a gamble, and more work. */
export interface TeamPlan {
  readonly children: readonly TeamPlan[];
  /** Whether it goes on after its first child, so that its end has to cancel the others. */
  readonly isRace: boolean;
  readonly isGamble: boolean;
  /** Only a cancel ends a pause for ever. */
  readonly pause: "none" | "nap" | "forever";
}

export interface TeamResult {
  /** As JSON. */
  readonly id: string;
  /** Names the stored attempt of its first step. */
  readonly token: string;
  readonly children: readonly TeamResult[];
}

/** A token names one attempt, and a `uid` one start of a run. `id` is JSON. */
export type TeamNote =
  | { readonly kind: "began"; readonly id: string; readonly uid: string; readonly token: string }
  | { readonly kind: "ended" | "stored"; readonly token: string };

/** A stored run, with the runs that have the ids of its children. */
export interface Tree {
  readonly id: readonly string[];
  readonly state: pul.RunState;
  /** Only if it is done. */
  readonly result: TeamResult | undefined;
  readonly children: readonly Tree[];
}

export function isOpen(state: pul.RunState): boolean {
  return state === "queued" || state === "running" || state === "waiting";
}

/** @param retries How often the root was asked to retry. Each time may start a child afresh. */
export function violationsOfTree(
  tree: Tree,
  notes: readonly TeamNote[],
  retries: number,
): string[] {
  const { state, result, children } = tree;
  const id = JSON.stringify(tree.id);
  const uids = new Set(
    notes.flatMap((note) => note.kind === "began" && note.id === id ? note.uid : []),
  );
  const found: string[] = [];
  if (uids.size > 1 + retries) {
    found.push(`each child starts once: it has started ${uids.size} times`);
  }
  if (state === "queued") found.push("every queued run gets its turn: it is queued");
  else if (isOpen(state)) found.push(`every run ends: it is ${state}`);
  if (!isOpen(state) && children.some((child) => isOpen(child.state))) {
    found.push(`no child outlives its parent: that is ${state}`);
  }
  if (state === "not-started" && children.some((child) => child.state !== "not-started")) {
    found.push("no child outlives its parent: that is deleted");
  }
  for (const got of result?.children ?? []) {
    const child = children.find((one) => JSON.stringify(one.id) === got.id);
    if (child?.state === "not-started" || child?.result?.token === got.token) continue; // or deleted
    found.push(`a parent gets the result of its child: ${got.id} has another`);
  }
  return [
    ...found.map((violation) => `${violation} (run ${id})`),
    ...children.flatMap((child) => violationsOfTree(child, notes, retries)),
  ];
}

/** Counts only the attempts that were stored. Others may have gone on in a process that was cut off. */
export function violationsOfLimits(notes: readonly TeamNote[]): string[] {
  const stored = new Set(notes.flatMap(({ kind, token }) => kind === "stored" ? token : []));
  const keys = new Map<string, string>();
  for (const note of notes.filter(({ token }) => stored.has(token))) {
    if (note.kind === "ended") keys.delete(note.token);
    if (note.kind !== "began") continue;
    const [key] = JSON.parse(note.id);
    keys.set(note.token, key);
    const ofKey = [...keys.values()].filter((one) => one === key).length;
    if (keys.size <= LIMITS.total && ofKey <= LIMITS.perKey) continue;
    return [`no limit is exceeded: ${keys.size} runs work, ${ofKey} of one key (run ${note.id})`];
  }
  return [];
}
