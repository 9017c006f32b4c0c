/**
 * The `run` that a workflow's function gets.
 *
 * @module
 */

import { keyText } from "../../entity/key.ts";
import { captureScopes } from "../../world/async_scope.ts";
import { childKey } from "../children/orders.ts";
import type { Entry } from "../journal/history.ts";
import {
  type ChildTerms,
  childTermsOf,
  sleepTermsOf,
  stepTermsOf,
  type WaitTerms,
  waitTermsOf,
} from "../step_terms.ts";
import type { WorkflowContext } from "../workflow_types.ts";
import type { RunHome } from "./run_home.ts";
import { Step } from "./step.ts";

/** A child with its encoded arguments. */
export type ChildPlan = Omit<ChildTerms, "args"> & { readonly args: Uint8Array };

/** What the workflow has asked for, once its arguments are checked. */
export type Plan = Step | WaitTerms | ChildPlan;

/**
 * Opens an entry, and returns its promise. What `plan` throws rejects that promise.
 *
 * @typeParam T What the user says that the result is.
 */
export type Ask = <T>(kind: Entry["kind"], name: string, plan: (id: string) => Plan) => Promise<T>;

/** @param signal Becomes `run.signal`. */
export function runContext(home: RunHome, signal: AbortSignal, ask: Ask): WorkflowContext {
  const { user } = home.journal.history.start ?? {};
  const now = () => home.services.clock.wallTime();
  return {
    id: home.entity.key,
    user: user === undefined ? undefined : JSON.parse(user),
    signal,
    step: (name, body, options) =>
      ask("step", name, (id) => {
        const terms = stepTermsOf(name, body, options);
        return new Step(home, id, { body, terms, inScopes: captureScopes() });
      }),
    sleep: (name, options) => ask("sleep", name, () => sleepTermsOf(name, options, now())),
    waitFor: (name, options) => ask("wait", name, () => waitTermsOf(name, options, now())),
    child: (name, workflow, ...[options]) =>
      ask("child", name, (id) => planChild(home, id, childTermsOf(name, workflow, options))),
  };
}

/** Throws in each replay alike if the id or the arguments cannot be stored. */
function planChild({ entity, values }: RunHome, step: string, terms: ChildTerms): ChildPlan {
  keyText(childKey(entity.key, step));
  return { ...terms, args: values.encode(terms.args, `the arguments of child "${step}"`) };
}
