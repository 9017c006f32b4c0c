/**
 * Tells the operator about the runs that pause on one node.
 *
 * A run is counted in the memory of the node that has tried it last, also while it sleeps or after
 * its key has moved. That node hears nothing of a try elsewhere, so its entry expires soon after the
 * next try is due. What a node forgets in a restart is counted again at that try.
 *
 * @module
 */

import type { PauseFigures, ServiceHost } from "../system/services/service_host.ts";
import type { Mismatch } from "./mismatches.ts";
import type { RunEnvironment } from "./run_environment.ts";
import type { WorkflowDefinition } from "./workflow_types.ts";

/** The most causes that one workflow warns of. An error's text may differ from run to run. */
const MAX_CAUSES = 20;
/** The most runs that a node counts for one workflow. Beyond that, it forgets the earliest try. */
export const MAX_COUNTED = 20_000;
/** How late a try may be before its run is no longer counted. */
const LATE_MS = 60_000;

interface CountedRun {
  readonly error: string;
  readonly expiresAt: number;
}

/** The paused runs of all workflows of a node. */
export class PausedRuns {
  readonly #warned = new WeakMap<WorkflowDefinition, Set<string>>();
  /** The runs by workflow and key. A workflow stays, so that its gauge returns to 0. */
  readonly #counted = new Map<string, Map<string, CountedRun>>();

  constructor(services: ServiceHost) {
    services.addFigures(() => ({ pausedRuns: this.#figures(services.clock.wallTime()) }));
  }

  /**
   * Notes that a run has paused, or stays paused after another try.
   *
   * @param nextTryAt The wall time by which some host tries the run again.
   */
  add(env: RunEnvironment, mismatch: Mismatch, nextTryAt: number): void {
    const runs = this.#counted.get(env.workflow) ?? new Map<string, CountedRun>();
    this.#counted.set(env.workflow, runs);
    env.entity.onRecordGone((gone) => runs.delete(gone));
    const key = JSON.stringify(env.entity.key);
    runs.delete(key);
    runs.set(key, { error: mismatch.message, expiresAt: nextTryAt + LATE_MS });
    if (runs.size > MAX_COUNTED) runs.delete(runs.keys().next().value ?? "");
    this.#warn(env, mismatch);
  }

  /** Notes that a paused run has continued or ended. */
  delete({ workflow, entity }: RunEnvironment): void {
    this.#counted.get(workflow)?.delete(JSON.stringify(entity.key));
  }

  #figures(now: number): PauseFigures[] {
    return [...this.#counted].map(([name, runs]) => {
      let latest = "";
      for (const [key, { error, expiresAt }] of runs) {
        if (expiresAt <= now) runs.delete(key);
        else latest = error;
      }
      return { name, runs: runs.size, error: latest };
    });
  }

  #warn(env: RunEnvironment, mismatch: Mismatch): void {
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
}
