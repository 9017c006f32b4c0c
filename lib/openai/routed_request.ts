/**
 * The life of one request in the router, from the choice of an instance to the end of the answer.
 *
 * @module
 */

import { traceContextOf } from "../actor/calls/trace_chain.ts";
import type { ActorId } from "../address.ts";
import { ClientCall } from "../http/client_call.ts";
import type { Identity } from "../http/http_app.ts";
import { HttpError } from "../http/http_error.ts";
import type { ActorSystem } from "../system/actor_system.ts";
import { hostOf } from "../system/services/service_host.ts";
import { draining } from "./api_error.ts";
import { Attempt } from "./attempt.ts";
import { type Failure, failureOf } from "./failover_decision.ts";
import type { ChatMessage } from "./model.ts";
import type { Demand, ModelInstances, Slot } from "./model_instances.ts";

/** Who asks, and on which node. */
export interface Visit extends Identity {
  readonly system: ActorSystem;
  readonly request: Request;
  /** The `x-request-id` of the answer. */
  readonly requestId: string;
}

/** What to ask of an instance. */
export interface Job<T> {
  readonly method: "chat" | "embed";
  readonly args: readonly unknown[];
  readonly messages?: readonly ChatMessage[];
  /** Reads up to the first token. Until it has resolved, another instance can take over. */
  begin(attempt: Attempt): Promise<T>;
}

/** A request that a shutdown waits for. It ends by itself if it fails or its client leaves. */
export class RoutedRequest {
  readonly #model: ModelInstances;
  readonly #visit: Visit;
  readonly #ended = new AbortController();
  readonly #work: Disposable;
  readonly #onLeft = (): void => this.end();
  #attempt: Attempt | undefined;

  /** @throws {HttpError} 503: the system is shutting down. */
  constructor(model: ModelInstances, visit: Visit) {
    const { system, request } = visit;
    if (hostOf(system).draining.aborted) throw draining();
    this.#model = model;
    this.#visit = visit;
    this.#work = hostOf(system).onShutdown("finish", () => this.#drain());
    request.signal.addEventListener("abort", this.#onLeft);
    if (request.signal.aborted) this.end();
  }

  /** Aborts at the end of the request. */
  get ended(): AbortSignal {
    return this.#ended.signal;
  }

  /** Tries instances until one begins to answer. After that, the caller has to call `end`. */
  async start<T>(job: Job<T>): Promise<T> {
    try {
      return await this.#route(job);
    } catch (error) {
      this.end();
      throw error;
    }
  }

  /** Frees all that the request holds, and stops its instance if it is still working. Idempotent. */
  end(reason?: unknown): void {
    this.#ended.abort(reason);
    this.#attempt?.end(this.#ended.signal.reason);
    this.#visit.request.signal.removeEventListener("abort", this.#onLeft);
    this.#work[Symbol.dispose]();
  }

  async #route<T>(job: Job<T>): Promise<T> {
    const { signal } = this.#ended;
    const { system, requestId } = this.#visit;
    const tried = new Set<ActorId>();
    let failure: Failure | undefined;
    for (let runs = 0; runs < this.#model.limits.maxAttempts;) {
      const slot = await this.#take({ system, tried, messages: job.messages, signal }, failure);
      tried.add(slot.instance.actorId);
      try {
        return await this.#try(slot, job);
      } catch (error) {
        this.#attempt?.end(error);
        signal.throwIfAborted();
        failure = failureOf(error, job.method);
        if (!failure.canRetry) break;
        if (!failure.hasRun) continue;
        runs++;
        const fields = { requestId, model: this.#model.name, nodeId: slot.instance.nodeId, error };
        hostOf(system).inRoom("http").logger.warn(
          "an instance failed before its first token",
          fields,
        );
      }
    }
    throw failure?.error;
  }

  async #take(demand: Demand, last: Failure | undefined): Promise<Slot> {
    let slot = await this.#model.take(demand);
    if (last === undefined || last.isGone) slot ??= await this.#model.takeLater(demand);
    if (slot !== undefined) return slot;
    const message = `Cannot serve model "${this.#model.name}": it has no instance`;
    throw last?.error ?? new HttpError(503, "no-instance", message);
  }

  async #try<T>(slot: Slot, job: Job<T>): Promise<T> {
    const { system, request, userJson } = this.#visit;
    const { firstTokenTimeoutMs, idleTimeoutMs } = this.#model.limits;
    const call = new ClientCall(userJson, traceContextOf(request.headers));
    const attempt = new Attempt(slot, call, hostOf(system).clock);
    this.#attempt = attempt;
    this.#ended.signal.throwIfAborted();
    attempt.limit("first token", firstTokenTimeoutMs, (error) => attempt.end(error));
    await attempt.open(job.method, job.args);
    const begun = await job.begin(attempt);
    attempt.limit("next token", idleTimeoutMs, (error) => this.end(error));
    return begun;
  }

  /** Resolves at the end of the request, which comes by force when the shutdown runs out of time. */
  #drain(): Promise<unknown> {
    const { signal } = this.#ended;
    const { ended } = hostOf(this.#visit.system);
    ended.addEventListener("abort", () => this.end(ended.reason), { signal });
    return new Promise((resolve) => signal.addEventListener("abort", resolve));
  }
}
