/**
 * What queues and topics need of their system beyond its public API: clock, random numbers, logger,
 * limits, the signals of its shutdown, and what a shutdown waits for before its actors stop.
 *
 * It is kept in tables beside the systems, so that `ActorSystem` has no members for it.
 *
 * @module
 */

import { type Clock, machineOf } from "../../world/clock.ts";
import { PulsingRuntimeError } from "../../errors.ts";
import type { Limits } from "../../limits.ts";
import { inRoom, type Logger, type LogRoom } from "../../world/logger.ts";
import type { Random } from "../../world/random.ts";
import type { ActorSystem } from "../actor_system.ts";
import type { CallObserver } from "../../actor/call_observer.ts";
import type { ServiceFigures } from "../node_report.ts";

export type { ObservedWork } from "../../actor/call_observer.ts";
import type { SystemOptions } from "../options/system_options.ts";
import type { NodeParts } from "../node_parts.ts";

/**
 * What a system was made with; in a simulation its clock and random numbers are not the machine's.
 */
export interface SystemResources {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly limits: Limits;
  /** What the node was started with; absent in a worker thread. */
  readonly nodeOptions?: SystemOptions | undefined;
  /**
   * Aborts when the system begins to shut down. Whatever takes new work ends then: readers of
   * queues and topics. Calls that are running still finish, and may write, publish and commit.
   */
  readonly draining: AbortSignal;
  /** Aborts when no call may go on, which ends all waits of queues and topics. */
  readonly ended: AbortSignal;
  /**
   * Reports when nodes come and go, once for each that is there at the begin.
   *
   * Unlike a subscription of users it goes on while running calls finish.
   */
  nodeEvents(signal: AbortSignal): AsyncIterable<unknown>;
  /** Measures and traces work; `undefined` while nothing asks for that, so do not keep it. */
  observer?(): CallObserver | undefined;
}

/** The two steps of a shutdown. */
interface ShutdownSignals {
  readonly draining: AbortController;
  readonly ended: AbortController;
}

/**
 * Ends work that is under way, when the shutdown begins.
 *
 * @returns Resolves when it has ended, and never rejects; `undefined` if the shutdown must not wait,
 * for example because the work itself has called it.
 */
export type FinishWork = () => Promise<unknown> | undefined;

/** Reads figures from memory, for each report and each scrape. */
export type ReadFigures = () => Partial<ServiceFigures>;

const resources = new WeakMap<ActorSystem, SystemResources>();
const parts = new WeakMap<ActorSystem, NodeParts>();
/** Weak, because a simulated node that is killed never shuts down. */
const nodes = new Set<WeakRef<ActorSystem>>();
const nodeListeners = new Set<(system: ActorSystem) => unknown>();
const signals = new WeakMap<ActorSystem, ShutdownSignals>();
const work = new WeakMap<ActorSystem, Set<FinishWork>>();
const senders = new WeakMap<ActorSystem, readonly FinishWork[]>();
const figures = new WeakMap<ActorSystem, Set<ReadFigures>>();
const shutdownTasks = new WeakMap<ActorSystem, readonly ShutdownTask[]>();

/** Registers the resources of a new system. */
export function setResources(
  system: ActorSystem,
  given: Omit<SystemResources, keyof ShutdownSignals>,
): void {
  const [draining, ended] = [new AbortController(), new AbortController()];
  signals.set(system, { draining, ended });
  resources.set(system, { ...given, draining: draining.signal, ended: ended.signal });
}

/**
 * The resources of a system.
 *
 * @param room The room of the entries that the logger gets.
 * @throws {TypeError} Another copy of this library made the system.
 */
export function resourcesOf(system: ActorSystem, room?: LogRoom): SystemResources {
  const found = resources.get(system);
  if (found !== undefined) return room ? { ...found, logger: inRoom(found.logger, room) } : found;
  throw new TypeError("Cannot use system: it was not made by this copy of the library");
}

/**
 * Adds work that a shutdown lets finish, such as the body of a loop over the records of a queue.
 *
 * @param finish Called once, right after {@link SystemResources.draining} has aborted.
 * @returns Removes the work when it is disposed.
 */
export function addWork(system: ActorSystem, finish: FinishWork): Disposable {
  const all = work.get(system) ?? new Set();
  work.set(system, all.add(finish));
  return { [Symbol.dispose]: () => void all.delete(finish) };
}

/**
 * Aborts {@link SystemResources.draining}, and lets the work finish that {@link addWork} has added.
 *
 * @returns Resolves when the work has ended; `undefined` if there is nothing to wait for.
 */
export function beginDraining(system: ActorSystem): Promise<unknown> | undefined {
  signals.get(system)?.draining.abort(shutDown(system));
  const ends = [...work.get(system) ?? []].flatMap((finish) => finish() ?? []);
  return ends.length === 0 ? undefined : Promise.all(ends);
}

/**
 * Adds a sender whose messages would be lost with this node, because it may have to repeat them.
 *
 * @param whenDelivered Called again and again during a shutdown, since calls and hooks still send.
 */
export function addSender(system: ActorSystem, whenDelivered: FinishWork): void {
  senders.set(system, [...senders.get(system) ?? [], whenDelivered]);
}

/** One promise for each sender of {@link addSender} that has messages under way. */
export function pendingDeliveries(system: ActorSystem): Promise<unknown>[] {
  return senders.get(system)?.flatMap((whenDelivered) => whenDelivered() ?? []) ?? [];
}

/** Aborts {@link SystemResources.ended}. */
export function abortWaits(system: ActorSystem): void {
  signals.get(system)?.ended.abort(shutDown(system));
}

function shutDown({ nodeId }: ActorSystem): PulsingRuntimeError {
  return new PulsingRuntimeError("Cannot go on: the system is shut down", {
    kind: "shutdown",
    nodeId,
  });
}

/**
 * What a node does for others before it leaves them.
 *
 * @param timeoutMs How long it may take. It must not reject.
 */
export type ShutdownTask = (timeoutMs: number) => Promise<void>;

/**
 * Adds a task that a shutdown waits for before it stops the actors of queues and topics.
 *
 * The node is still a member then, and other nodes can reach it. Calls may still be running.
 */
export function addShutdownTask(system: ActorSystem, task: ShutdownTask): void {
  shutdownTasks.set(system, [...shutdownTasks.get(system) ?? [], task]);
}

/** Runs all shutdown tasks of a system at the same time; `undefined` when it has none. */
export function runShutdownTasks(
  system: ActorSystem,
  timeoutMs: number,
): Promise<unknown> | undefined {
  const tasks = shutdownTasks.get(system);
  return tasks && Promise.all(tasks.map((task) => task(timeoutMs)));
}

/**
 * Adds a source of figures for reports and metrics. Figures of the same name are added up.
 *
 * @returns Removes the source when it is disposed.
 */
export function addFigures(system: ActorSystem, read: ReadFigures): Disposable {
  const all = figures.get(system) ?? new Set();
  figures.set(system, all.add(read));
  return { [Symbol.dispose]: () => void all.delete(read) };
}

/** The sources that {@link addFigures} has added. */
export function figureSources(system: ActorSystem): Iterable<ReadFigures> {
  return figures.get(system) ?? [];
}

/** Registers the parts of a new system. */
export function setParts(system: ActorSystem, given: NodeParts): void {
  parts.set(system, given);
}

/**
 * The parts of a system, for entities, which make cells of their own.
 *
 * @throws {TypeError} Another copy of this library made the system.
 */
export function partsOf(system: ActorSystem): NodeParts {
  resourcesOf(system);
  return parts.get(system) as NodeParts; // set together with the resources
}

/** Announces a system that has started and can own keys: it listens, or is alone. */
export function addNode(system: ActorSystem): void {
  runningNodes(); // forgets those that have ended
  nodes.add(new WeakRef(system));
  for (const listener of nodeListeners) listener(system);
}

/** The systems of {@link addNode} that have not begun to shut down. */
export function runningNodes(): ActorSystem[] {
  return [...nodes].flatMap((node) => {
    const system = node.deref();
    if (system !== undefined && isRunning(resourcesOf(system))) return system;
    nodes.delete(node);
    return [];
  });
}

/** Calls a listener for each of {@link runningNodes}, and for later ones until it is disposed. */
export function onEachNode(listener: (system: ActorSystem) => unknown): Disposable {
  nodeListeners.add(listener);
  for (const system of runningNodes()) listener(system);
  return { [Symbol.dispose]: () => void nodeListeners.delete(listener) };
}

function isRunning({ draining, clock }: SystemResources): boolean {
  return !draining.aborted && machineOf(clock)?.isKilled !== true;
}
