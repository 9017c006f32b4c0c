/**
 * The control requests that a node's main thread ("the node") and its worker threads send to each
 * other, and the {@link ThreadService} with which each side answers them.
 *
 * They travel over the same link as calls, but address the thread and not an actor in it. Both
 * threads run the same code, so arguments are not checked.
 */

import type { MailboxOverflow } from "../actor/dispatch.ts";
import type { Metadata } from "../actor/metadata.ts";
import type { ClassOptions } from "../actor/classes/remote_class.ts";
import type { ClassSpawnOptions } from "../actor/spawn_options.ts";
import type { EndMode } from "../actor/stop_options.ts";
import type { ActorId, ActorPath, NodeId } from "../../base/address.ts";
import type { JobFailure } from "../../base/contracts/jobs.ts";
import type { LogEntry } from "../../base/platform/logger.ts";
import type { Link } from "../link/link.ts";
import { runInEnvelope } from "../actor/current_call.ts";
import type { Envelope } from "../actor/calls/envelope.ts";
import { PulsingRuntimeError } from "../../base/errors.ts";
import type { Addressee } from "../link/link_host.ts";

/** The target of the requests on a link; no actor id looks like it. */
export const SERVICE = "service";

/** The requests that are answered, by name. */
export type ServiceMethods = Readonly<Record<string, (...args: never[]) => unknown>>;

/** Sends a request that needs no answer. It does not matter if the other thread has ended. */
export function tellThread(link: Link, method: string, payload: unknown): void {
  link.calls.tell({ target: SERVICE, method, payload }).catch(() => {});
}

/** An actor to spawn in a worker. */
export interface SpawnOrder {
  /** The registered name of the class. */
  readonly className: string;
  /** The absolute URL of the module that registers the class; part of the node's own code. */
  readonly module: string;
  /** The options of `spawn`, without functions and signals. */
  readonly options: ClassSpawnOptions<readonly unknown[]>;
}

/** A {@link SpawnOrder} that comes from a worker; the node's thread may not know the class. */
export interface ForwardedOrder extends SpawnOrder {
  readonly classOptions: Omit<ClassOptions, "name" | "restartOn">;
}

/**
 * A named actor that a worker is about to start. Only the node knows which names are free, so the
 * worker reserves the name first.
 */
export interface Reservation {
  readonly actorId: ActorId;
  readonly path: ActorPath;
  readonly className: string | undefined;
  readonly mailboxCapacity: number | undefined;
  readonly mailboxOverflow: MailboxOverflow;
}

/** What the node asks of a worker. */
export interface WorkerRequests {
  /** Spawns an actor; answers when it has started. */
  spawn(actorId: ActorId, order: SpawnOrder): Promise<Metadata>;
  /**
   * Stops an actor; answers when it has stopped.
   *
   * @param drainMs The time for its waiting messages; absent: they are discarded.
   * @returns Whether that time was too short.
   */
  stop(actorId: ActorId, reason: "stopped" | "shutdown", drainMs?: number): Promise<boolean>;
  /** Stops an actor after its waiting messages; answers when it has stopped. */
  drain(actorId: ActorId): Promise<void>;
  /** Kills an actor. */
  kill(actorId: ActorId): void;
  /**
   * Says that another worker is gone; its thread may still be running and keep its channels open.
   */
  lost(workerId: string): void;
  /**
   * Says that the node shuts down; answers when no call or stream is running any more.
   *
   * @param timeoutMs How long that may take.
   * @param refusesTells Whether all threads have finished once; see `CellNode.refusesTells`.
   * @returns How many messages the worker has handled since its start.
   */
  finishWork(timeoutMs: number, refusesTells: boolean): Promise<number>;
  /** Whether an actor is handling the call with a serial. */
  isHandling(actorId: ActorId, serial: number): boolean;
  /** Whether a user's actor has a message that is not finished, other than an open stream. */
  hasWork(): boolean;
  /** Says what to record about calls. Traces include metrics. */
  observe(what: "nothing" | "metrics" | "traces"): void;
  /** Stops all actors; answers when they have stopped. */
  end(): Promise<void>;
}

/** What a worker asks of its node. */
export interface NodeRequests {
  /** Reserves the name of an actor that is about to start; throws when the name is taken. */
  reserve(reservation: Reservation): Promise<void>;
  /** Says that the actor of a reserved name has started; answers when the node can find it. */
  started(actorId: ActorId, metadata: Metadata): Promise<void>;
  /** Frees a reserved name, because its actor has not started. */
  release(actorId: ActorId): void;
  /** Spawns an actor in any worker; answers with its reference. */
  spawnInWorker(order: ForwardedOrder): Promise<unknown>;
  /** Finds the worker of an actor; `undefined` when it must be called through the node. */
  locate(actorId: ActorId): string | undefined;
  /** Opens a channel to another worker; answers `false` when that one is gone. */
  connect(workerId: string): Promise<boolean>;
  /** Whether there is an actor with this id in any thread of the node. */
  has(actorId: ActorId): boolean;
  /** Whether the node has failed to reach another one; see `Links.retryIfFailing`. */
  retryIfFailing(nodeId: NodeId): Promise<boolean>;
  /** Asks other members for a path or an actor id; answers after sending the worker the news. */
  askFor(name: string, owner: NodeId | undefined): Promise<void>;
  /** Ends the actor with a name or id, as `system.stop` and `system.kill` do on the node. */
  endActor(name: string, mode: EndMode): Promise<void>;
  /** Says that a named actor was stopped; answers when its name is free on the node. */
  stopped(actorId: ActorId): Promise<void> | undefined;
  /** Says that an actor restarts within its worker. */
  restarted(actorId: ActorId): void;
  /** Says that an actor runs again after a restart within its worker. */
  recovered(actorId: ActorId): void;
  /** Says that an actor has ended by a failure, before the node learns of that end otherwise. */
  failed(actorId: ActorId, name: string, error: JobFailure): void;
  /** Writes to the log of the node. */
  log(entry: LogEntry): void;
  /** Hands over the measurements of finished calls. */
  measured(batch: readonly object[]): void;
}

/**
 * Takes requests as a link delivers them to an actor.
 *
 * It is not an actor: interceptors do not see the requests, and it is not in any list of actors.
 */
export class ThreadService implements Addressee {
  readonly #methods: ServiceMethods;

  constructor(methods: ServiceMethods) {
    this.#methods = methods;
  }

  /** Starts the request at once, beside those that still run, and so never refuses one. */
  post(message: Envelope): undefined {
    void runInEnvelope(message, async () => await this.#run(message)).then(
      (value) => message.succeed(value),
      (error) => message.fail(error),
    ).then(() => message.done());
  }

  /** The service ends only with its link, so there is no end to report. */
  watch(): void {}

  unwatch(): void {}

  #run({ method = "", payload }: Envelope): unknown {
    const known = Object.hasOwn(this.#methods, method) ? this.#methods[method] : undefined;
    if (known === undefined) {
      throw new PulsingRuntimeError(`Cannot call method "${method}": Not found: ${method}`, {
        kind: "method-not-found",
        method,
      });
    }
    return Reflect.apply(known, undefined, payload as unknown[]); // both threads use one interface
  }
}
