/**
 * `VirtualNode`: one node of a test cluster, with its state and its system.
 *
 * @module
 */

import type { Clock, Timer } from "../world/clock.ts";
import { PulsingRuntimeError } from "../errors.ts";
import type { ActorSystem } from "../system/actor_system.ts";
import { checkMs } from "./argument_checks.ts";
import type { ClusterNode } from "./cluster_node.ts";
import type { History, NodeState } from "./history/history.ts";
import { NodeClock } from "./time/node_clock.ts";
import { ViewRecorder } from "./history/view_recorder.ts";
import type { VirtualHost } from "./network/virtual_network.ts";

/** What a node uses of its cluster. */
export interface NodeContext {
  readonly history: History;
  /** Whether to record which members and names the node sees. */
  readonly isRecorded: boolean;
  /** The clock that all nodes share. */
  readonly clock: Clock;
  /** Starts a system for the node, and waits until it has joined. */
  startSystem(node: VirtualNode): Promise<ActorSystem>;
  /** Lets time pass until a promise settles. */
  run<T>(promise: PromiseLike<T>): Promise<T>;
  /** Called before each turn of the node's event loop. */
  onTurn(node: VirtualNode): void;
}

/** A node of a `TestCluster`. Methods that {@link ClusterNode} lacks are for the cluster. */
export class VirtualNode implements ClusterNode {
  readonly index: number;
  readonly address: string;
  /** The simulated machine that the node runs on. */
  readonly host: VirtualHost;
  readonly #cluster: NodeContext;
  #clock: NodeClock;
  #starts = 0;
  #state: NodeState = "stopped";
  #system: ActorSystem | undefined = undefined;
  #recorder: ViewRecorder | undefined = undefined;
  #ending: Promise<void> | undefined = undefined;
  #thawing: Timer | undefined = undefined;

  constructor(index: number, address: string, host: VirtualHost, cluster: NodeContext) {
    this.index = index;
    this.address = address;
    this.host = host;
    this.#cluster = cluster;
    this.#clock = host.clock;
  }

  get name(): string {
    return this.#starts < 2 ? `node-${this.index}` : `node-${this.index}.${this.#starts}`;
  }

  /** How many times the node was started. */
  get starts(): number {
    return this.#starts;
  }

  get state(): NodeState {
    return this.#state;
  }

  /** Whether the node runs and has joined the cluster. */
  get isUp(): boolean {
    return this.#state === "running" && this.#system !== undefined;
  }

  /** The event loop that the system runs on; each start makes a new one. */
  get clock(): NodeClock {
    return this.#clock;
  }

  get system(): ActorSystem {
    if (this.#system === undefined) {
      throw unsupported("use", this.index, "it has not joined");
    }
    return this.#system;
  }

  /** Starts a system, and waits until it has joined; the caller must let time pass. */
  async start(): Promise<void> {
    if (this.#state === "running" || this.#state === "frozen") {
      throw unsupported("start", this.index, `it is ${this.#state}`);
    }
    this.#starts++;
    this.#system = undefined;
    this.#clock = this.host.clock = new NodeClock(
      this.#cluster.clock,
      () => this.#cluster.onTurn(this),
    );
    this.#state = "running";
    try {
      const system = this.#system = await this.#cluster.startSystem(this);
      if (this.#cluster.isRecorded) {
        this.#recorder = new ViewRecorder(this.name, system, this.#cluster.history);
      }
      this.#note();
    } catch (error) {
      this.host.crash();
      this.#state = "stopped";
      throw error;
    }
  }

  kill(): void {
    if (this.#state !== "running" && this.#state !== "frozen") return;
    this.recordView(this.#cluster.clock.now());
    this.host.crash();
    this.#become("killed");
  }

  async stop(): Promise<void> {
    if (this.#state === "frozen") {
      throw unsupported("stop", this.index, "it is frozen, thaw it or kill it");
    }
    if (this.#state !== "running") return;
    await this.#cluster.run(this.shutDown());
  }

  /** Shuts the system down; the caller must let time pass. */
  async shutDown(): Promise<void> {
    await this.system.shutdown();
    await this.#ending;
  }

  /** Called when the system begins to shut down, also when the test has called `shutdown()`. */
  onShutdown(): void {
    this.#ending = this.#end();
    this.#ending.catch(() => {}); // the caller of `shutdown()` gets the error
  }

  async #end(): Promise<void> {
    const system = this.#system;
    await system?.shutdown();
    const isOver = this.#state === "killed" || this.#state === "stopped";
    if (system === undefined || system !== this.#system || isOver) return;
    this.host.crash(); // ends what the system could not shut down in time
    this.#become("stopped");
  }

  freeze(ms?: number): void {
    if (this.#state !== "running") {
      throw unsupported("freeze", this.index, `it is ${this.#state}`);
    }
    if (ms !== undefined) checkMs("ms", ms);
    this.#clock.freeze();
    this.#become("frozen");
    if (ms !== undefined) this.#thawing = this.#cluster.clock.setTimer(() => this.thaw(), ms);
  }

  thaw(): void {
    if (this.#state !== "frozen") return;
    this.#clock.thaw();
    this.#become("running");
  }

  async restart(): Promise<void> {
    await this.stop();
    await this.#cluster.run(this.start());
  }

  /**
   * Adds to the history what has changed in the members and names that the node sees.
   *
   * @param atMs The time of the change.
   */
  recordView(atMs: number): void {
    this.#recorder?.record(atMs);
  }

  #become(state: NodeState): void {
    this.#state = state;
    this.#thawing?.cancel();
    if (state === "killed" || state === "stopped") this.#recorder = undefined;
    this.#note();
  }

  #note(): void {
    if (this.#system === undefined) return; // the node was killed before it had joined
    const { nodeId } = this.#system;
    this.#cluster.history.add({ kind: "node", node: this.name, nodeId, state: this.#state });
  }
}

/** The error for a method that is not possible in the current state. */
function unsupported(verb: string, index: number, state: string): PulsingRuntimeError {
  const text = `Cannot ${verb} node ${index}: ${state}`;
  return new PulsingRuntimeError(text, { kind: "unsupported" });
}
