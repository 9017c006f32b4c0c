/**
 * The children of a run and theirs, for the command and the live page. No code of a workflow runs.
 *
 * @module
 */

import type { CallOptions } from "../actor/calls/call_options.ts";
import type { EntityKey } from "../actor/entity_context.ts";
import type { ActorSystem } from "../system/actor_system.ts";
import { workflow } from "../workflow/workflow.ts";
import type { RunAddress, RunStatus, StepStatus } from "../workflow/workflow_types.ts";
import { counted } from "./number_formats.ts";
import type { Span, Stateful } from "./workflow_queries.ts";

/** The children that are shown of one run, and the runs that are read for one tree. */
const MAX_CHILDREN = 20;
const MAX_RUNS = 100;
/** How long one of them may take. The tree then shows what its parent knows. */
const READ_MS = 2_000;

/** A run in a tree. */
export interface Branch extends RunAddress, Span, Stateful {
  /** The run's entry in its parent, such as `"ask#3"`. */
  readonly step: string;
  /** The step or child whose failure has ended it. */
  readonly failedStep: string | undefined;
  readonly below: RunTree;
}

/** The children of one run, in the order in which they began. */
export interface RunTree {
  readonly branches: readonly Branch[];
  /** The children that are left out of `branches`. Failed and open children are shown first. */
  readonly omitted: readonly RunAddress[];
}

/** Stands for the children of one workflow that are left out, and tells where they are listed. */
export interface MoreRuns {
  readonly text: string;
  readonly workflow: string;
  /** The id of their parent, as an array. */
  readonly prefix: EntityKey;
}

/** A line of a drawn tree: a run, or some that are left out. */
export type TreeLine = { readonly indent: string } & ({ readonly branch: Branch } | MoreRuns);

type ChildEntry = StepStatus & RunAddress;

/**
 * Reads the tree below a run. The children that have caused its failure are always in it.
 *
 * @param root Its status is read again if that lists only the last steps.
 */
export async function readTree(
  system: ActorSystem,
  root: RunAddress & { readonly status: RunStatus },
  options: CallOptions,
): Promise<RunTree> {
  const statusOf = ({ workflow: name, id }: RunAddress, call: CallOptions) =>
    workflow(name).at(id, { system }).$with(call).status();
  let left = MAX_RUNS;
  const treeOf = async ({ steps, failedStep }: RunStatus): Promise<RunTree> => {
    const children = steps.filter(isChild);
    const shown = chosen(children, failedStep, Math.min(MAX_CHILDREN, left));
    left -= shown.size;
    const branches = await Promise.all(children.filter((one) => shown.has(one)).map(branchOf));
    return { branches, omitted: children.filter((one) => !shown.has(one)) };
  };
  const branchOf = async (entry: ChildEntry): Promise<Branch> => {
    const own = await statusOf(entry, { ...options, timeoutMs: READ_MS }).catch(() => undefined);
    const status = own?.parent === undefined ? undefined : own; // the child may have been deleted
    const { state, startedAt, endedAt } = status ?? entry;
    const below = status === undefined ? { branches: [], omitted: [] } : await treeOf(status);
    const { workflow, id, step } = entry;
    const { failedStep, paused } = status ?? {};
    return { workflow, id, step, state, paused, startedAt, endedAt, failedStep, below };
  };
  const { status } = root;
  return await treeOf(
    status.steps.length < status.stepCount ? await statusOf(root, options) : status,
  );
}

/** The deepest child whose failure has ended the root of a tree; `undefined` if none has. */
export function causeIn({ branches }: RunTree, failedStep: string | undefined): Branch | undefined {
  const child = branches.find(({ step }) => step === failedStep);
  return child && (causeIn(child.below, child.failedStep) ?? child);
}

/** The lines of a tree from the top, each with the drawing that stands before it. */
export function linesOf({ branches, omitted }: RunTree, outer = ""): TreeLine[] {
  const lines = branches.flatMap((branch, index): TreeLine[] => {
    const isLast = index === branches.length - 1 && omitted.length === 0;
    const below = linesOf(branch.below, outer + (isLast ? "   " : "│  "));
    return [{ indent: outer + (isLast ? "└─ " : "├─ "), branch }, ...below];
  });
  const groups = [...Map.groupBy(omitted, ({ workflow }) => workflow)];
  for (const [index, [workflow, runs]] of groups.entries()) {
    const indent = outer + (index === groups.length - 1 ? "└─ " : "├─ ");
    const prefix = runs[0]?.id.slice(0, -1) ?? [];
    lines.push({ indent, text: counted(runs.length, "more run"), workflow, prefix });
  }
  return lines;
}

function chosen(
  children: readonly ChildEntry[],
  failedStep: string | undefined,
  limit: number,
): Set<ChildEntry> {
  const failed = children.filter(({ state }) => state === "failed");
  const open = children.filter(({ state }) => state === "waiting");
  const first = [...new Set([...failed, ...open, ...children])].slice(0, Math.max(0, limit));
  return new Set([...first, ...children.filter(({ step }) => step === failedStep)]);
}

function isChild(step: StepStatus): step is ChildEntry {
  return step.kind === "child";
}
