/**
 * Gives each request a slot at an instance, at once or after a wait in the queue.
 *
 * A request is bound to an instance only when a slot is free there, so a fast server gets more
 * requests than a slow one. All models share one queue, because they can share servers.
 *
 * @module
 */

import type { ActorId } from "../../address.ts";
import type { ActorSystem } from "../../system/actor_system.ts";
import type { ModelFigures } from "../../system/node_report.ts";
import { hostOf, type ServiceHost } from "../../system/services/service_host.ts";
import type { Timer } from "../../world/clock.ts";
import { allBusy, draining, queueFull, queueTimedOut } from "../api_error.ts";
import type { RoutedModel } from "../routed_model.ts";
import { type Candidate, choose } from "./balancer.ts";
import { Conversations, type Turn } from "./conversations.ts";
import type { Instance } from "./instance.ts";
import { InstanceTable } from "./instance_table.ts";
import { type Queued, RequestQueue } from "./request_queue.ts";

/** How often waiting requests look for servers that are new, gone, or back from a pause. */
const RECHECK_MS = 250;

/** How often a waiting request lets a later one go first, because it would lose its cache. */
const MAX_OVERTAKEN = 16;

/** An actor has no real slots. Its cache counts while it leads by at most this share of its bound. */
const ACTOR_LEAD = 0.25;

/** What a request needs an instance for. */
export interface Demand {
  readonly model: RoutedModel;
  readonly userKey: string | undefined;
  readonly turn: Turn | undefined;
  /** The instances that have failed it. */
  readonly tried: ReadonlySet<ActorId>;
  /** Which instances can answer it; `undefined` if all can. */
  readonly fits: ((instance: Instance) => boolean) | undefined;
  readonly signal: AbortSignal;
  /** Its size. Only a request that has to wait is measured. */
  bytes(): number;
}

/** A place at an instance. */
export interface Slot {
  readonly instance: Instance;
  /** Passes the place on. Call it once. */
  release(): void;
}

interface Waiter extends Queued {
  readonly demand: Demand;
  overtaken: number;
  resolve(slot: Slot | undefined): void;
  reject(error: unknown): void;
}

/** `"full"`: the instances that could answer have no room. `"none"`: there is no such instance. */
type Choice = Instance | "full" | "none";

/** The slots, the queue and the conversations of one app on one node. */
export class Scheduler {
  readonly #host: ServiceHost;
  readonly #table: InstanceTable;
  readonly #conversations = new Conversations();
  readonly #queue = new RequestQueue<Waiter>();
  #recheck: Timer | undefined;
  #turns = 0;

  /** @param models Returns the models that the router serves now. */
  constructor(system: ActorSystem, models: () => readonly RoutedModel[]) {
    this.#host = hostOf(system);
    this.#table = new InstanceTable(system, models);
    this.#host.addFigures(() => ({ models: this.#figures() }));
    this.#host.onShutdown("finish", () => {
      for (const waiter of [...this.#queue.inTurn()]) waiter.reject(draining());
      return undefined;
    });
  }

  /** All instances of a model. */
  instancesOf(model: RoutedModel): readonly Instance[] {
    return this.#table.all.get(model.name) ?? [];
  }

  /** The instances that could answer a request, whether they have room or not. */
  instancesFor({ model, tried, fits }: Demand): readonly Instance[] {
    return this.instancesOf(model).filter((one) =>
      !tried.has(one.ref.actorId) && (fits === undefined || fits(one))
    );
  }

  /**
   * Takes a slot, and waits for one if the model has a queue.
   *
   * @returns `undefined` if no instance could answer the request.
   * @throws {HttpError} 429: there is no queue, it is full, or the wait was too long. 503: the
   * router is shutting down.
   */
  async take(demand: Demand): Promise<Slot | undefined> {
    demand.signal.throwIfAborted();
    this.#dispatch(); // those who wait come first
    const choice = this.#choose(demand);
    if (choice === "none") return undefined;
    if (choice !== "full") return this.#occupy(choice, demand);
    if (demand.model.limits.queueTimeoutMs === 0) throw allBusy(demand.model.name);
    if (this.#host.draining.aborted) throw draining();
    return await this.#wait(demand);
  }

  #choose(demand: Demand): Choice {
    const { model, turn } = demand;
    const { cluster, clock } = this.#host;
    const now = clock.now();
    const cachedAt = this.#conversations.serverOf(turn);
    const candidates = this.instancesFor(demand).map((instance) => {
      const { server, ref } = instance;
      return {
        instance,
        hasRoom: hasRoom(instance, model),
        fill: server.open / instance.slots,
        isLastResort: server.isSetAside(now) || !cluster.isAlive(ref.nodeId),
        hasCache: server.key === cachedAt,
        msPerToken: instance.msPerToken(now),
        lastTurn: server.lastTurn,
      } satisfies Candidate & { readonly instance: Instance };
    });
    if (candidates.length === 0) return "none";
    const canWait = model.limits.queueTimeoutMs > 0;
    const maxLead = model.isDiscovered ? 1 : ACTOR_LEAD;
    return choose(candidates, { canWait, maxLead })?.instance ?? "full";
  }

  #occupy(instance: Instance, { turn }: Demand): Slot {
    const { server } = instance;
    instance.open++;
    server.open++;
    this.#turns++;
    server.lastTurn = this.#turns;
    if (turn !== undefined) this.#conversations.remember(turn, server.key);
    const release = () => {
      instance.open--;
      server.open--;
      this.#dispatch();
    };
    return { instance, release };
  }

  async #wait(demand: Demand): Promise<Slot | undefined> {
    const { userKey, signal, model, tried } = demand;
    const { queueTimeoutMs, maxQueuedRequests, maxQueuedBytes } = model.limits;
    const queue = this.#queue;
    // A request that an instance has failed was admitted before, and has had its wait.
    const isRetry = tried.size > 0;
    if (!isRetry && queue.size >= maxQueuedRequests) throw queueFull(model, "maxQueuedRequests");
    const bytes = demand.bytes();
    if (!isRetry && queue.bytes + bytes > maxQueuedBytes) throw queueFull(model, "maxQueuedBytes");
    const outcome = Promise.withResolvers<Slot | undefined>();
    const leave = () => {
      timer.cancel();
      signal.removeEventListener("abort", onLeft);
      queue.remove(waiter);
      this.#keepRechecking();
    };
    const waiter: Waiter = {
      demand,
      userKey,
      bytes,
      overtaken: 0,
      resolve(slot) {
        leave();
        outcome.resolve(slot);
      },
      reject(error) {
        leave();
        outcome.reject(error);
      },
    };
    const onLeft = () => waiter.reject(signal.reason);
    const onLate = () => waiter.reject(queueTimedOut(model));
    const timer = this.#host.clock.setTimer(onLate, queueTimeoutMs);
    signal.addEventListener("abort", onLeft);
    queue.add(waiter, isRetry ? "front" : "back");
    this.#keepRechecking();
    return await outcome.promise;
  }

  /** Has a timer running for exactly as long as requests wait. */
  #keepRechecking(): void {
    if (this.#queue.size === 0) {
      this.#recheck?.cancel();
      this.#recheck = undefined;
      return;
    }
    this.#recheck ??= this.#host.clock.setTimer(() => {
      this.#recheck = undefined;
      this.#dispatch();
      this.#keepRechecking();
    }, RECHECK_MS);
  }

  /** Gives all free slots to waiting requests. */
  #dispatch(): void {
    while (this.#queue.size > 0) {
      const next = this.#next();
      if (next === undefined) return;
      const [waiter, choice] = next;
      waiter.resolve(choice === "none" ? undefined : this.#occupy(choice, waiter.demand));
      this.#queue.endTurn(waiter.userKey);
    }
  }

  /**
   * The first waiting request that can go on.
   *
   * When all servers are full, a slot is rarely free where the first request has its cache. So a
   * later one that loses nothing may overtake it, a bounded number of times.
   */
  #next(): readonly [Waiter, Instance | "none"] | undefined {
    const fullModels = new Set<RoutedModel>();
    const passed: (readonly [Waiter, Instance])[] = [];
    for (const waiter of this.#queue.inTurn()) {
      const { model, tried, fits, turn } = waiter.demand;
      const takesAny = tried.size === 0 && fits === undefined;
      if (takesAny && fullModels.has(model)) continue;
      const choice = this.#choose(waiter.demand);
      if (choice === "none") return [waiter, choice];
      if (choice === "full") {
        if (takesAny) fullModels.add(model);
        continue;
      }
      const cachedAt = this.#conversations.serverOf(turn) ?? choice.server.key;
      if (cachedAt === choice.server.key || waiter.overtaken >= MAX_OVERTAKEN) {
        for (const [earlier] of passed) earlier.overtaken++;
        return [waiter, choice];
      }
      passed.push([waiter, choice]);
      if (passed.length >= MAX_OVERTAKEN) break;
    }
    return passed[0];
  }

  #figures(): ModelFigures[] {
    const now = this.#host.clock.now();
    const waiting = Map.groupBy(this.#queue.inTurn(), ({ demand }) => demand.model.name);
    return [...this.#table.all].map(([name, instances]) => ({
      name,
      queued: waiting.get(name)?.length ?? 0,
      servers: instances.map((instance) => instance.figures(now)),
    }));
  }
}

/**
 * Whether an instance may get another request.
 *
 * With `maxRequestsPerInstance` and no queue, the slots of a server are no bound: the requests
 * beyond them wait in the server, where they would otherwise be refused.
 */
function hasRoom({ open, server, slots, facts }: Instance, model: RoutedModel): boolean {
  const { maxRequestsPerInstance: max, limits } = model;
  if (max === undefined) return server.open < slots;
  if (facts === undefined) return server.open < max; // one actor can serve several models
  const isBoundBySlots = limits.queueTimeoutMs > 0 && facts.slots !== undefined;
  return open < max && (!isBoundBySlots || server.open < slots);
}
