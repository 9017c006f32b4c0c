/**
 * Tells the operator about the runs that pause on one node.
 *
 * @module
 */

import type { Mismatch } from "./mismatches.ts";
import type { RunEnvironment } from "./run_environment.ts";
import type { WorkflowDefinition } from "./workflow_types.ts";

/** The most causes that one workflow warns of. An error's text may differ from run to run. */
const MAX_CAUSES = 20;

/** The paused runs of all workflows of a node. */
export class PausedRuns {
  readonly #warned = new WeakMap<WorkflowDefinition, Set<string>>();

  /**
   * Notes that a run has paused, or stays paused after another try.
   *
   * @param _nextTryAt The wall time by which some host tries the run again.
   */
  add(env: RunEnvironment, mismatch: Mismatch, _nextTryAt: number): void {
    const { definition, services, workflow } = env;
    const warned = this.#warned.get(definition) ?? new Set();
    const cause = `${mismatch.kind} ${mismatch.cause}`;
    if (warned.has(cause) || warned.size >= MAX_CAUSES) return;
    this.#warned.set(definition, warned.add(cause));
    services.logger.warn("runs are paused until their code fits what they have stored", {
      workflow,
      reason: mismatch.message,
      ...(mismatch.thrown !== undefined && { error: mismatch.thrown }),
    });
  }

  /** Notes that a paused run has continued or ended. A plain `$delete` does not load its run. */
  delete(_env: RunEnvironment): void {}
}
