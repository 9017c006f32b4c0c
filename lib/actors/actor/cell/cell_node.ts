/**
 * What a cell needs from its node, and the options with which it is made.
 */

import type { ActorId, NodeId } from "../../../base/address.ts";
import type { Clock } from "../../../base/platform/clock.ts";
import type { Limits } from "../../../base/limits.ts";
import type { Logger } from "../../../base/platform/logger.ts";
import type { Random } from "../../../base/platform/random.ts";
import type { RateLimitedWarnings } from "../../../base/platform/rate_limited_warnings.ts";
import type { ActorTarget } from "../actor_ref.ts";
import type { CallOptions } from "../calls/call_options.ts";
import type { ActorCell } from "./actor_cell.ts";
import type { DeadLetters } from "../dead_letters.ts";
import type { LostTells } from "../lost_tells.ts";
import type { FailureListeners } from "../failure_listeners.ts";
import type { Terminated } from "../termination_notice.ts";
import type { Dispatcher } from "../dispatch.ts";
import type { LoopWatch } from "../loop_watch.ts";
import type { FailureLog } from "./call_failure.ts";
import type { Interceptors } from "../calls/interceptors.ts";
import type { EndMode } from "../stop_options.ts";
import type { CallObserver } from "../call_observer.ts";
import type { CheckedSpawnOptions } from "../spawn_options.ts";

/** Copies a value. An argument list is copied faster, since it has no extra properties. */
export type Clone = (value: unknown, role?: "arguments") => unknown;

/** Copies messages at their call, since they wait in a mailbox before they leave the thread. */
export interface ArgumentCopier {
  /** The copy may be in a form that only a link can send. */
  readonly copy: Clone;
  /** Turns such a copy into a value, for code that looks at the message. */
  open(copy: unknown): unknown;
}

/** Counters of a node since its start. */
export interface NodeCounters {
  /** Messages that actors have taken from their mailboxes. */
  messages: number;
  /** Actors that have been spawned. */
  spawned: number;
  /** Actors that have ended, for whatever reason. */
  ended: number;
  /** Restarts of actors. */
  restarts: number;
}

/** Adds the default timeout of a system to the options of a call, unless it has a deadline. */
export type WithTimeout = (
  target: Pick<ActorTarget, "path" | "className">,
  options: CallOptions | undefined,
) => CallOptions | undefined;

/** The time that each part of a stop may take from now on, in milliseconds. */
export interface StopTime {
  /** The time for running calls. */
  readonly callsMs: number;
  /** The time for a hook. */
  readonly hookMs: number;
  /** The time for calls and hooks together, if the actor lives in a worker. */
  readonly workerMs: number;
}

/** The node of a cell. */
export interface CellNode {
  readonly nodeId: NodeId;
  /** The `host:port` of the node; `undefined` when it does not listen. */
  readonly address: string | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Logs the warnings that all actors together may give only once a minute. */
  readonly warnings: RateLimitedWarnings;
  readonly limits: Limits;
  readonly random: Random;
  /** Decides which of the node's actors runs next. */
  readonly dispatcher: Dispatcher;
  /** Times the user's code, to detect a blocked event loop. */
  readonly loop: LoopWatch;
  readonly counters: NodeCounters;
  readonly deadLetters: DeadLetters;
  readonly lostTells: LostTells;
  /**
   * Set late in a shutdown. An actor with a backlog, or in another thread, then takes no more tells
   * from code outside of all calls, so that it can handle those that it has accepted.
   */
  readonly refusesTells: boolean;
  /** Logs the errors that methods throw, without repeating them. */
  readonly failures: FailureLog;
  /** The listeners of `system.onFailure`. */
  readonly failureListeners: FailureListeners;
  /** The interceptors; `undefined` when there are none. */
  readonly interceptors: Interceptors | undefined;
  /** Measures and traces calls; absent while nothing asks for that. */
  readonly observer?: CallObserver | undefined;
  /** Adds the default timeout of the system to a call; absent without one. */
  readonly withTimeout?: WithTimeout | undefined;
  /** The time limits for stopping an actor. */
  readonly stopTime: StopTime;
  /** The time in whole milliseconds, read at most once in a turn of the event loop. */
  readonly roughTime: number;
  /** The actor system, for `context().system`. */
  readonly system: unknown;
  /** Copies messages and answers; absent when they are passed by reference. */
  readonly clone?: Clone;
  /** Called when an actor begins a restart. */
  readonly onRestart?: ((cell: ActorCell) => void) | undefined;
  /** Called when the new object of a restart has started. */
  readonly onRecovery?: ((cell: ActorCell) => void) | undefined;
  /** Whether an actor belongs to the runtime, as those of queues and topics do. */
  isRuntimeActor(cell: ActorCell): boolean;
  /** Removes an actor that has ended, which frees its name. */
  release(cell: ActorCell): void;
  /** Remembers how an actor ended, for watchers that come later. */
  ended(notice: Terminated): void;
  /** Ends an actor, wherever it runs; see {@link ActorTarget.terminate}. */
  terminate(target: ActorTarget, mode: EndMode, options: CallOptions | undefined): Promise<void>;
  /** Starts a child actor. */
  spawnChild(parent: ActorCell, actor: unknown, options: object | undefined): Promise<unknown>;
}

/** The options of a cell. */
export interface CellOptions extends Omit<CheckedSpawnOptions, "isPublic" | "timeoutMs"> {
  /** Set if the user's object is in another thread or process. */
  readonly copier?: ArgumentCopier | undefined;
  /** The actor that started this one as its child. */
  readonly parent?: ActorCell | undefined;
}

/** The options with which a node makes a cell and starts it. */
export interface SpawnCellOptions extends CellOptions, CheckedSpawnOptions {
  /** Set for a runtime actor that must keep running while the other actors stop. */
  readonly isNeededToStop?: true;
  /** Makes the cell, for an actor that needs a subclass. */
  readonly makeCell?: (actorId: ActorId) => ActorCell;
}

/** The part of a node that has nothing to do with its actors. */
export type NodeBasics = Pick<
  CellNode,
  "nodeId" | "address" | "clock" | "logger" | "limits" | "random"
>;
