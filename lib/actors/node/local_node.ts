/**
 * The local half of an actor system: spawns, finds and stops the actors of one thread, and holds
 * what they share, such as the dispatcher, the clock and the dead letters.
 *
 * A name belongs to one actor, from before its constructor runs until it is released. Others learn
 * of the name only once the actor has started. Whatever involves other nodes or threads goes
 * through the callbacks in {@link LocalNodeOptions}.
 */

import { ActorCell } from "../actor/cell/actor_cell.ts";
import type {
  CellNode,
  Clone,
  NodeCounters,
  SpawnCellOptions,
  StopTime,
  WithTimeout,
} from "../actor/cell/cell_node.ts";
import type { ActorBody } from "../actor/cell/actor_body.ts";
import { withCallOptions } from "../actor/calls/call_options.ts";
import { currentEnvelope } from "../actor/current_call.ts";
import { type DeadLetter, DeadLetters } from "../actor/dead_letters.ts";
import { FailureListeners } from "../actor/failure_listeners.ts";
import { LostTells } from "../actor/lost_tells.ts";
import { RELOAD_ADVICE } from "../../base/platform/package_copies.ts";
import type { Terminated } from "../actor/termination_notice.ts";
import { type Block, LoopWatch } from "../actor/loop_watch.ts";
import { Dispatcher } from "../actor/dispatch.ts";
import { FailureLog } from "../actor/cell/call_failure.ts";
import { type Interceptor, Interceptors } from "../actor/calls/interceptors.ts";
import type { Metadata } from "../actor/metadata.ts";
import { actorStopped } from "../actor/cell/stopped_target.ts";
import {
  type ActorId,
  type ActorPath,
  type NodeId,
  SYSTEM_ACTOR_PATH,
} from "../../base/address.ts";
import { backgroundClock, type Clock, systemClock } from "../../base/platform/clock.ts";
import { asError, PulsingRuntimeError } from "../../base/errors.ts";
import type { Limits } from "../../base/limits.ts";
import { atExit, cpuTimeMs } from "../../base/platform/runtime.ts";
import type { Logger } from "../../base/platform/logger.ts";
import { type Random, randomId } from "../../base/platform/random.ts";
import { RateLimitedWarnings } from "../../base/platform/rate_limited_warnings.ts";
import { TimeSlice } from "../../base/platform/time_slice.ts";
import type { Link } from "../link/link.ts";
import type { ByteCounters } from "../link/sent_byte_counters.ts";
import type { ZeroCopyMode } from "../wire/zero_copy.ts";
import { usualStopTime } from "./shutdown_deadline.ts";
import type { InMemory } from "../cluster/gossip/loads.ts";
import type { CallObserver } from "../actor/call_observer.ts";

/** How many stops a shutdown begins at once. Each one uses memory until it ends. */
const STOPS_AT_ONCE = 256;

/** What a {@link LocalNode} is made of. */
export interface LocalNodeOptions {
  readonly nodeId: NodeId;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly limits: Limits;
  readonly random: Random;
  /** The `ActorSystem` that actors see in their context. */
  readonly system: unknown;
  /** Copies each message between actors of this node; absent: they share the objects. */
  readonly clone?: Clone;
  /** Adds the default timeout of the system to a call; absent without one. */
  readonly withTimeout?: WithTimeout | undefined;
  /** How buffers in messages are sent; `"auto"` when absent. */
  readonly zeroCopy?: ZeroCopyMode;
  /** Makes the id of a new actor; absent: it is random. */
  readonly newId?: () => ActorId;
  /**
   * Reserves a public name before an actor gets it.
   *
   * Only workers have this: their node knows which names are free.
   */
  readonly reserve?: (actorId: ActorId, options: SpawnCellOptions) => Promise<void>;
  /** Called when a name was reserved for an actor that then did not start. */
  onUnused?(actorId: ActorId): void;
  /**
   * Announces to other nodes that an actor with a public name has started; callers find it once
   * this has settled.
   */
  onNamed(cell: ActorCell, metadata: Metadata): void | Promise<void>;
  /** Called when a public actor has ended. */
  onReleased(cell: ActorCell): void;
  /**
   * Called when an actor with `public: false` starts or ends, and when the node drains and closes.
   */
  onLocalChange(path?: ActorPath): void;
  /**
   * Called for dead letters, the messages that reached no actor; of a large burst, only for the
   * last ones.
   */
  readonly onDeadLetter?: (letter: DeadLetter) => void;
  /** Called when the thread was blocked; absent in workers, which are there to compute. */
  readonly onBlock?: (block: Block) => void;
  /** Whether an actor is one of the runtime's own, such as a queue's; absent: none is. */
  readonly isRuntimeActor?: (cell: ActorCell) => boolean;
  /** Starts an actor as the child of another one. */
  spawnChild: CellNode["spawnChild"];
  /** Ends an actor, wherever it runs. */
  terminate: CellNode["terminate"];
  /**
   * Makes the system actor, `system/core`, which answers tools and other nodes; absent in workers,
   * which have none.
   */
  readonly systemActor?: () => ActorBody;
}

/** How many closing nodes are remembered. The oldest has long been gone by then. */
const MAX_CLOSING = 1_024;

/** The actors of one node, and the services that they share. */
export class LocalNode implements CellNode {
  readonly nodeId: NodeId;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly warnings: RateLimitedWarnings;
  readonly limits: Limits;
  readonly random: Random;
  readonly dispatcher: Dispatcher;
  /** Notices when the event loop is blocked. */
  readonly loop: LoopWatch;
  /**
   * Functions that count data held only in this node's memory, so that other nodes can report what
   * was lost if it dies.
   */
  readonly inMemory: Set<() => InMemory> = new Set();
  /** The links that are still being opened for tells. A shutdown waits for them. */
  readonly dialsOfTells: Set<Promise<Link>> = new Set();
  readonly closingNodes: ClosingNodes = new ClosingNodes();
  readonly system: unknown;
  readonly deadLetters: DeadLetters;
  readonly lostTells: LostTells;
  /** Set by a shutdown whose time is running out, so that senders cannot keep mailboxes full. */
  refusesTells = false;
  readonly failures: FailureLog;
  readonly failureListeners: FailureListeners;
  readonly counters: NodeCounters = { messages: 0, spawned: 0, ended: 0, restarts: 0 };
  /** How many bytes of messages were sent in which way. */
  readonly bytes: ByteCounters = {
    bytesInline: 0,
    bytesCopied: 0,
    bytesChunked: 0,
    bytesHanded: 0,
  };
  readonly zeroCopy: ZeroCopyMode;
  readonly spawnChild: CellNode["spawnChild"];
  readonly terminate: CellNode["terminate"];
  readonly clone?: Clone;
  readonly withTimeout: WithTimeout | undefined;
  /** Set by the network when it listens, and when a peer has told it its host. */
  address: string | undefined = undefined;
  interceptors: Interceptors | undefined = undefined;
  /** Set by telemetry for as long as it measures calls. */
  observer: CallObserver | undefined = undefined;
  /** Optional callbacks, for the beginning of an actor's restart and for its successful end. */
  onRestart: CellNode["onRestart"] = undefined;
  onRecovery: CellNode["onRecovery"] = undefined;
  readonly #options: LocalNodeOptions;
  /** In the order in which they were spawned. */
  readonly #byId = new Map<ActorId, ActorCell>();
  readonly #byPath = new Map<ActorPath, ActorCell>();
  /** The named actors that only this node knows: those spawned with `public: false`. */
  readonly #private = new Set<ActorCell>();
  /** How recent actors ended, the oldest first, for watchers that come too late. */
  readonly #ends = new Map<ActorId, Terminated>();
  /** Iterates `#ends`. It is reused because a new one would skip all deleted entries again. */
  #oldestEnds: Iterator<ActorId> | undefined = undefined;
  #stopTime: StopTime;
  #isDraining = false;
  #isStopping = false;
  #isClosed = false;
  #roughTime: number | undefined = undefined;

  constructor(options: LocalNodeOptions) {
    this.#options = options;
    this.nodeId = options.nodeId;
    this.clock = options.clock;
    this.logger = options.logger;
    this.warnings = new RateLimitedWarnings(options.clock, options.logger);
    this.limits = options.limits;
    this.random = options.random;
    this.system = options.system;
    this.deadLetters = new DeadLetters(options.limits.deadLetters, options.onDeadLetter);
    this.failures = new FailureLog(options.clock, options.logger);
    this.failureListeners = new FailureListeners(options.logger);
    this.spawnChild = options.spawnChild;
    this.terminate = options.terminate;
    this.zeroCopy = options.zeroCopy ?? "auto";
    this.#stopTime = usualStopTime(options.limits.shutdownTimeoutMs);
    if (options.clone !== undefined) this.clone = options.clone;
    this.withTimeout = options.withTimeout;
    // Only on the real clock: timers that keep no process alive, an exit hook, and CPU time.
    const timers = options.clock === systemClock ? backgroundClock : undefined;
    this.lostTells = new LostTells(timers ?? options.clock, options.logger, timers && atExit);
    const onBlock = (block: Block) => options.onBlock?.(block);
    this.loop = new LoopWatch(options.clock, timers, onBlock, timers && cpuTimeMs);
    this.dispatcher = new Dispatcher(options.clock, options.limits, options.logger, this.loop);
    if (options.onBlock === undefined) this.loop.stop();
  }

  /**
   * The time, cached for one turn of the event loop: on Deno, reading the clock takes a tenth of
   * the time of a spawn.
   */
  get roughTime(): number {
    if (this.#roughTime === undefined) {
      this.#roughTime = Math.floor(this.clock.now());
      this.clock.defer(() => this.#roughTime = undefined);
    }
    return this.#roughTime;
  }

  /** How long the parts of an actor's stop may take; see `shutdown_deadline.ts`. */
  get stopTime(): StopTime {
    return this.#stopTime;
  }

  /** Whether the node is shutting down, and so accepts no new work from others. */
  get isDraining(): boolean {
    return this.#isDraining;
  }

  /** Whether {@link LocalNode.stopActors} was called: only actors of the runtime are spawned. */
  get isStopping(): boolean {
    return this.#isStopping;
  }

  /** Whether {@link LocalNode.close} was called. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** The number of actors. */
  get size(): number {
    return this.#byId.size;
  }

  /**
   * Messages that the actors have not finished; see {@link ActorCell.inFlight}.
   *
   * They are counted on request, which takes about 0.1 ms for 1 000 actors. A running total would
   * cost time with every message.
   */
  get inFlight(): number {
    let sum = 0;
    for (const cell of this.#byId.values()) sum += cell.inFlight;
    return sum;
  }

  /** All actors, in the order in which they were spawned. */
  cells(): IterableIterator<ActorCell> {
    return this.#byId.values();
  }

  /** The actor with an id, in any state. Asking for the node's own id starts the system actor. */
  cellWithId(actorId: ActorId): ActorCell | undefined {
    return this.#byId.get(actorId) ?? this.#systemActor(actorId);
  }

  /** The actor that holds a name, even if it is still starting or already stopping. */
  cellAt(path: ActorPath): ActorCell | undefined {
    return this.#byPath.get(path);
  }

  /** The running actor of a name that other nodes do not know. */
  privateCellAt(path: ActorPath): ActorCell | undefined {
    const cell = this.#private.size === 0 ? undefined : this.#byPath.get(path);
    return cell !== undefined && this.#private.has(cell) && isServed(cell) ? cell : undefined;
  }

  /** Whether an actor holds a name that is for other nodes too. */
  isPublic(cell: ActorCell): boolean {
    const hasName = cell.path !== undefined && this.#byPath.get(cell.path) === cell;
    return hasName && !this.#private.has(cell);
  }

  isRuntimeActor(cell: ActorCell): boolean {
    return this.#options.isRuntimeActor?.(cell) ?? false;
  }

  /** Adds an interceptor; disposing the result removes it. */
  intercept(interceptor: Interceptor): Disposable {
    const interceptors = this.interceptors ?? new Interceptors();
    const remove = interceptors.add(interceptor);
    this.interceptors = interceptors; // only now, since `add` throws for what is no interceptor
    return {
      [Symbol.dispose]: () => {
        remove();
        if (interceptors.isEmpty && this.interceptors === interceptors) {
          this.interceptors = undefined;
        }
      },
    };
  }

  /** Remembers how an actor ended, for the last `limits.rememberedEnds` that did not just stop. */
  ended(notice: Terminated): void {
    if (notice.reason === "stopped") return; // also the answer for actors that nobody remembers
    this.#ends.set(notice.id, notice);
    if (this.#ends.size <= this.limits.rememberedEnds) return;
    this.#oldestEnds ??= this.#ends.keys();
    this.#ends.delete(this.#oldestEnds.next().value);
  }

  /** How a former actor ended; `"stopped"` if that is not remembered. */
  endOf(id: ActorId): Terminated {
    return this.#ends.get(id) ?? { id, nodeId: this.nodeId, reason: "stopped" };
  }

  /**
   * Makes an actor and starts it.
   *
   * @param makeBody Runs the user's constructor, at the start and at each restart, and returns the
   * adapter through which the object is called. It is not called before the actor has its name.
   * @param actorId The id, if another thread has registered the actor already, with its name.
   * @returns The actor, once its `onStart` has run. No promise if that was synchronous.
   * @throws {PulsingRuntimeError} Kind `"actor-exists"`: this node has an actor of that name. Kind
   * `"actor-stopped"`: the parent has ended. Kind `"shutdown"`: the node is closed.
   * @throws {PulsingActorError} The constructor or `onStart` threw.
   */
  spawn(
    makeBody: () => ActorBody,
    options: SpawnCellOptions,
    actorId?: ActorId,
  ): ActorCell | Promise<ActorCell> {
    this.#check(options);
    const { reserve } = this.#options;
    if (actorId !== undefined) return this.#start(actorId, makeBody, options);
    if (reserve !== undefined && options.path !== undefined && options.isPublic) {
      return this.#reserveAndStart(reserve, makeBody, options);
    }
    return this.#start(this.#newId(), makeBody, options);
  }

  #newId(): ActorId {
    return this.#options.newId?.() ?? randomId(this.random);
  }

  #check({ path, parent, isNeededToStop }: SpawnCellOptions): void {
    if (this.#isClosed || (this.#isStopping && isNeededToStop !== true)) throw shutDown();
    // An actor has `hooks` for as long as it has an object of the user.
    if (parent !== undefined && parent.hooks === undefined) {
      throw actorStopped(parent.label, this.nodeId);
    }
    if (path !== undefined && this.#byPath.has(path)) {
      throw alreadyExists(path, this.nodeId);
    }
  }

  async #reserveAndStart(
    reserve: NonNullable<LocalNodeOptions["reserve"]>,
    makeBody: () => ActorBody,
    options: SpawnCellOptions,
  ): Promise<ActorCell> {
    const actorId = this.#newId();
    await reserve(actorId, options);
    let cell: ActorCell | undefined;
    try {
      this.#check(options);
      cell = await this.#start(actorId, makeBody, options);
      return cell;
    } finally {
      if (cell === undefined || !isServed(cell)) this.#options.onUnused?.(actorId);
    }
  }

  #start(
    actorId: ActorId,
    makeBody: () => ActorBody,
    options: SpawnCellOptions,
  ): ActorCell | Promise<ActorCell> {
    const cell = options.makeCell?.(actorId) ?? new ActorCell(this, actorId, makeBody, options);
    this.counters.spawned++;
    this.#byId.set(cell.actorId, cell);
    if (cell.path !== undefined) {
      this.#byPath.set(cell.path, cell);
      if (!options.isPublic) this.#private.add(cell);
    }
    options.parent?.lifecycle.children.add(cell);
    // A start that fails, at once or later, ends the cell. A cell that ends calls `release`.
    // With a restart policy, a failed start resolves instead, and the cell restarts.
    const started = cell.start();
    if (cell.state === "running") return this.#announce(cell);
    // A spawn from within a call is limited too: it is a wait of that call.
    const isLimited = options.timeoutMs !== undefined || options.signal !== undefined ||
      currentEnvelope() !== undefined;
    if (isLimited) return this.#whenStarted(cell, started, options);
    return started.then(() => this.#announce(cell));
  }

  async #whenStarted(
    cell: ActorCell,
    started: Promise<void>,
    { timeoutMs, signal }: SpawnCellOptions,
  ): Promise<ActorCell> {
    const limits = {
      ...(timeoutMs !== undefined && { timeoutMs }),
      ...(signal !== undefined && { signal }),
    };
    if (signal?.aborted) {
      started.catch(() => {}); // the start itself aborted the signal, and nobody waits for its end
      cell.abandonStart();
      throw signal.reason;
    }
    const start = () => ({ reply: started, cancel: () => cell.abandonStart() });
    const operation = `spawn ${cell.label}`;
    const wait = {
      clock: this.clock,
      options: limits,
      operation,
      target: cell,
      from: currentEnvelope(),
    };
    await withCallOptions(wait, start);
    return await this.#announce(cell);
  }

  /** Forgets an actor, and frees its name unless another has it by now. It is idempotent. */
  release(cell: ActorCell): void {
    if (this.#byId.delete(cell.actorId)) this.counters.ended++;
    if (cell.path === undefined || this.#byPath.get(cell.path) !== cell) return;
    this.#byPath.delete(cell.path);
    if (this.#private.delete(cell)) this.#options.onLocalChange(cell.path);
    else this.#options.onReleased(cell);
  }

  /**
   * Begins a shutdown. All actors still run.
   *
   * @param stopTime Limits all stops together.
   */
  drain(stopTime: StopTime): void {
    this.#isDraining = true;
    this.#stopTime = stopTime;
    this.#options.onLocalChange();
  }

  /**
   * Stops some of the actors, the last spawned one first.
   *
   * @param isStopped Chooses them.
   * @returns Resolves when they have ended; `undefined` if they have ended already.
   */
  stopActors(isStopped: (cell: ActorCell) => boolean): Promise<unknown> | undefined {
    this.#isStopping = true;
    const cells = [...this.#byId.values()].reverse();
    if (cells.length > STOPS_AT_ONCE) return this.#stopInGroups(cells, isStopped);
    return stopAll(cells.filter(isStopped));
  }

  /**
   * Stops actors in groups. It lets the event loop run between groups, but does not wait for their
   * end, since a hook may wait for the stop of any other actor.
   */
  async #stopInGroups(
    cells: readonly ActorCell[],
    isStopped: (cell: ActorCell) => boolean,
  ): Promise<void> {
    const slice = new TimeSlice(this.clock);
    const stops: (Promise<unknown> | undefined)[] = [];
    for (let first = 0; first < cells.length; first += STOPS_AT_ONCE) {
      stops.push(stopAll(cells.slice(first, first + STOPS_AT_ONCE).filter(isStopped)));
      await slice.pause();
    }
    await Promise.all(stops);
  }

  /** Stops all actors that are left, and refuses new ones. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.loop.stop();
    this.#options.onLocalChange();
    await this.stopActors(() => true);
    this.deadLetters.close();
    this.lostTells.close();
  }

  /** The system actor has the id of its node, and is started when it is first looked up. */
  #systemActor(actorId: ActorId): ActorCell | undefined {
    const { systemActor } = this.#options;
    if (actorId !== this.nodeId || this.#isClosed || systemActor === undefined) return undefined;
    const options = { ...SYSTEM_ACTOR, path: SYSTEM_ACTOR_PATH };
    const started = this.#start(actorId, systemActor, options);
    return started instanceof Promise ? undefined : started; // no promise: it has no `onStart`
  }

  /** Makes the name of a started actor known: a public one to the cluster, with its metadata. */
  #announce(cell: ActorCell): ActorCell | Promise<ActorCell> {
    if (cell.path === undefined || !isServed(cell)) return cell;
    if (this.#private.has(cell)) {
      this.#options.onLocalChange(cell.path);
      return cell;
    }
    try {
      const metadata = cell.metadata();
      const known = metadata instanceof Promise
        ? this.#announceLater(cell, metadata)
        : this.#options.onNamed(cell, metadata);
      if (known instanceof Promise) return this.#whenAnnounced(cell, known);
    } catch (error) {
      this.#endUnannounced(cell, error);
      throw error;
    }
    return cell;
  }

  async #announceLater(cell: ActorCell, metadata: Promise<Metadata>): Promise<void> {
    const known = await metadata;
    if (isServed(cell)) await this.#options.onNamed(cell, known);
  }

  async #whenAnnounced(cell: ActorCell, announced: Promise<void>): Promise<ActorCell> {
    try {
      await announced;
    } catch (error) {
      this.#endUnannounced(cell, error);
      throw error;
    }
    return cell;
  }

  /** Ends an actor that would otherwise keep its name, although nobody could find it. */
  #endUnannounced(cell: ActorCell, error: unknown): void {
    if (isServed(cell)) this.failureListeners.reportActor(cell, asError(error));
    cell.abandonStart();
  }
}

const SYSTEM_ACTOR: SpawnCellOptions = Object.freeze({
  path: undefined,
  className: "SystemActor",
  mailboxCapacity: undefined,
  mailboxOverflow: "wait",
  supervision: undefined,
  isPublic: false,
});

/** Resolves when the actors have ended; `undefined` if they have ended at once. */
function stopAll(cells: readonly ActorCell[]): Promise<unknown> | undefined {
  // `stop` is idempotent. It reports a call cycle only to a waiter, and none is passed here.
  const stops = cells.map((cell) => cell.stop("shutdown"));
  return cells.every(({ state }) => state === "stopped") ? undefined : Promise.all(stops);
}

/** Whether an actor handles messages, now or after its restart. */
function isServed({ state }: ActorCell): boolean {
  return state === "running" || state === "restarting";
}

/** The error for a name in use. It names the node, because the caller may be on another one. */
function alreadyExists(path: ActorPath, nodeId: NodeId): PulsingRuntimeError {
  return new PulsingRuntimeError(
    `Cannot spawn actor "${path}": it already exists on node ${nodeId}, stop it first or choose ` +
      `another name; ${RELOAD_ADVICE}`,
    { kind: "actor-exists", actor: path, nodeId },
  );
}

function shutDown(): PulsingRuntimeError {
  return new PulsingRuntimeError("Cannot spawn actor: the system is shut down", {
    kind: "shutdown",
  });
}

/**
 * The other nodes that are about to stop their actors. They say so on each link, which can be long
 * before gossip has withdrawn their names. References by name must leave their actors at once, or
 * calls would be refused and sent again, behind later ones that went straight to another actor.
 */
class ClosingNodes {
  /** Grows with each node that is added. */
  revision = 0;
  readonly #nodes = new Set<NodeId>();

  add(nodeId: NodeId): void {
    if (this.#nodes.has(nodeId)) return;
    this.revision++;
    this.#nodes.add(nodeId);
    const [oldest = ""] = this.#nodes;
    if (this.#nodes.size > MAX_CLOSING) this.#nodes.delete(oldest);
  }

  has(nodeId: NodeId): boolean {
    return this.#nodes.has(nodeId);
  }
}
