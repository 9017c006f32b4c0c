/** The notice that the watchers of an actor get when it has ended, with the possible reasons. */

import type { ActorId, ActorPath, NodeId } from "../../base/address.ts";

/**
 * Why an actor ended.
 *
 * @category Actors
 */
export type TerminationReason =
  /** The actor was stopped, or it stopped itself. */
  | "stopped"
  /** The actor failed and had no restart left. */
  | "failed"
  /** The actor was ended at once, in the middle of its work. */
  | "killed"
  /**
   * The actor's node was lost. If only the network failed, the actor may still run there for a
   * while.
   */
  | "node-lost"
  /** The actor's node was shut down. */
  | "shutdown";

/** All reasons. The index of each is its number on the wire. */
export const TERMINATION_REASONS: readonly TerminationReason[] = Object.freeze([
  "stopped",
  "failed",
  "killed",
  "node-lost",
  "shutdown",
]);

/**
 * The notice that a watched actor has ended.
 *
 * @category Actors
 */
export interface Terminated {
  /** The actor's id. */
  readonly id: ActorId;
  /** The actor's path; absent for an anonymous actor. */
  readonly path?: ActorPath;
  /** The node it ran on. */
  readonly nodeId: NodeId;
  /** Why it ended. */
  readonly reason: TerminationReason;
  /** What it failed with, or why its node counts as lost. */
  readonly error?: Error;
}

/**
 * Receives the notices of actors that have ended.
 *
 * @category Actors
 */
export interface Watcher {
  /** Identifies the watcher, so that it is notified once even if it watches an actor twice. */
  readonly watcherId: string;
  /** Called once for each watched actor that has ended, and never during the call of `watch`. */
  terminated(notice: Terminated): void;
}
