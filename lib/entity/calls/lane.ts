/**
 * The calls of one node to one key. They keep their order while the key moves.
 *
 * Calls go straight to the owner without waiting for each other. When one is refused, or the owner
 * changes, later ones are held until all that are under way have come back. Only a refused call is
 * sent again, so none runs twice.
 *
 * @module
 */

import type { ActorTarget } from "../../actor/actor_ref.ts";
import { type CallOptions, withCallOptions } from "../../actor/calls/call_options.ts";
import { Envelope } from "../../actor/calls/envelope.ts";
import { type OnRefused, refused } from "../../actor/calls/refusal.ts";
import { currentEnvelope, runAcrossTurns, withoutGate } from "../../actor/current_call.ts";
import {
  isActorGone,
  isPulsingError,
  PulsingRuntimeError,
  PulsingTimeoutError,
} from "../../errors.ts";
import { labelOf } from "../errors.ts";
import type { KnownHosts } from "../known_hosts.ts";
import { KEY_HEADER, KEY_MARK, remembering } from "../protocol.ts";
import type { TraceScope } from "../../actor/call_observer.ts";
import type { ServiceHost } from "../../system/services/service_host.ts";

const FIRST_PAUSE_MS = 5;
/** The longest pause between two tries. */
export const LAST_PAUSE_MS = 250;

/** What a lane needs of its router. */
export interface LaneHost {
  readonly services: ServiceHost;
  readonly owners: KnownHosts;
  /** Aborts when the system has shut down. */
  readonly ended: AbortSignal;
  /** See {@link KEY_HEADER}. */
  readonly ticket: string;
  /** The held calls of all lanes. */
  heldCalls: number;
  /** Counts the calls that a shutdown waits for. */
  countOpen(change: 1 | -1): void;
  renewTicket(): void;
  onIdle(lane: Lane): void;
  /** The error for a call when no node hosts the class. */
  noHost(): Error;
}

interface Call {
  readonly serial: number;
  readonly method: string | undefined;
  readonly options: CallOptions | undefined;
  readonly onRefused: OnRefused | undefined;
  readonly from: Envelope | undefined;
  readonly scope: TraceScope | undefined;
  readonly deadline: number;
  readonly payload: unknown;
  /** Whether a shutdown waits for it. */
  isCounted: boolean;
  /** When it was first tried again. */
  retriedAt: number | undefined;
}

/** Boxed, so that the wait for a host ends when the call is sent. */
type Sent = { readonly reply: Promise<unknown> };

/** Sends, holds and repeats the calls to one key. */
export class Lane {
  readonly key: string;
  /** Whether the router lists it among the idle lanes. */
  isKept = false;
  readonly #host: LaneHost;
  readonly #held = new Map<Call, (sent: Sent) => void>();
  /** The ticket and the key. */
  #address: string;
  /** Where the calls under way went; `undefined` after a refusal. */
  #target: ActorTarget | undefined = undefined;
  #refusal: Error | undefined = undefined;
  #underWay = 0;
  #serial = 0;
  #pauseMs = FIRST_PAUSE_MS;
  #isPausing = false;

  constructor(host: LaneHost, key: string) {
    this.#host = host;
    this.key = key;
    this.#address = `${this.#host.ticket} ${this.key}`;
  }

  get isIdle(): boolean {
    return this.#underWay === 0 && this.#held.size === 0 && !this.#isPausing;
  }

  /** @param payload A copy, which the caller cannot change. */
  ask(
    method: string | undefined,
    payload: unknown,
    options: CallOptions | undefined,
    onRefused: OnRefused | undefined,
  ): Promise<unknown> {
    const { services: { node }, owners } = this.#host;
    const timeoutMs = options?.timeoutMs;
    const deadline = timeoutMs === undefined ? Infinity : node.clock.now() + timeoutMs;
    const from = currentEnvelope();
    const call = {
      serial: this.#serial++,
      method,
      payload,
      options,
      onRefused,
      from,
      // A loop outside of any actor must not prolong a shutdown with new calls.
      isCounted: from !== undefined || !node.isDraining,
      scope: node.observer?.scope(),
      deadline,
      retriedAt: undefined,
    };
    if (call.isCounted) this.#host.countOpen(1);
    const target = owners.of(this.key)?.target;
    const isInOrder = this.#held.size === 0 && (this.#underWay === 0 || target === this.#target);
    if (target !== undefined && isInOrder) return this.#send(call, target, options);
    return this.#hold(call).finally(() => this.#onEnd(call));
  }

  #send(call: Call, target: ActorTarget, options: CallOptions | undefined): Promise<unknown> {
    let isRefused = false;
    this.#target = target;
    this.#underWay++;
    const reply = this.#ask(call, target, options, (error) => {
      if (!isElsewhere(error)) return refused(error, call.onRefused);
      isRefused = true;
      this.#onRefusal(error);
      return this.#hold(call);
    });
    return reply.then((value) => {
      this.#onEnd(call);
      if (!isRefused) this.#onAnswer();
      return value;
    }, (error) => {
      this.#onEnd(call);
      // A call with a stream in it cannot be repeated, so its refusal arrives as a failure.
      if (isPulsingError(error, "not-owner")) this.#renewTicket();
      if (!isRefused) this.#onAnswer();
      throw this.#asCalled(error, call);
    });
  }

  /** The timeout of one try names the host, the marked method and only the time that was left. */
  #asCalled(error: unknown, { method = "ask", options }: Call): unknown {
    if (!(error instanceof PulsingTimeoutError) || error.actor !== this.#host.owners.path) {
      return error;
    }
    const subject = { actor: this.#label, ...(error.nodeId && { nodeId: error.nodeId }) };
    return new PulsingTimeoutError(method, options?.timeoutMs ?? error.durationMs, subject);
  }

  #ask(
    { method, payload: args }: Call,
    target: ActorTarget,
    given: CallOptions | undefined,
    onRefused: OnRefused,
  ): Promise<unknown> {
    const { node } = this.#host.services;
    try {
      const isWatched = node.interceptors !== undefined || node.observer !== undefined;
      if (method !== undefined && Array.isArray(args) && (!isWatched || method[0] === KEY_MARK)) {
        return target.ask(marked(method), [...args, this.#address], given, onRefused);
      }
      const headers = { ...given?.headers, [KEY_HEADER]: this.#address };
      return target.ask(method, args, { ...given, headers }, onRefused);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  #onEnd(call: Call): void {
    if (call.isCounted) this.#host.countOpen(-1);
    call.isCounted = false;
  }

  #onAnswer(): void {
    this.#underWay--;
    this.#refusal = undefined;
    this.#pauseMs = FIRST_PAUSE_MS;
    this.#advance();
  }

  #onRefusal(error: Error): void {
    this.#underWay--;
    this.#refusal = error;
    this.#renewTicket();
  }

  #renewTicket(): void {
    this.#target = undefined;
    this.#host.renewTicket();
    this.#address = `${this.#host.ticket} ${this.key}`;
  }

  async #hold(call: Call): Promise<unknown> {
    const host = this.#host;
    let sent: Sent;
    try {
      if (++host.heldCalls > host.services.limits.maxPendingCalls) throw tooManyHeld(this.#label);
      sent = await this.#whenSent(call) as Sent; // `#release` resolves with it
    } catch (error) {
      if (!isPulsingError(error) || !error.retryable) throw error;
      const hasNoHost = error.kind === "timeout" && host.owners.current.length === 0;
      sent = { reply: refused(hasNoHost ? host.noHost() : error, call.onRefused) };
    } finally {
      host.heldCalls--;
      this.#advance();
    }
    return await sent.reply;
  }

  #whenSent(call: Call): Promise<unknown> {
    const { clock, nodeId } = this.#host.services;
    const target = { path: undefined, actorId: this.#label, nodeId };
    const [options, operation] = [this.#withTimeLeft(call) ?? {}, call.method ?? "ask"];
    return withCallOptions({ clock, options, operation, target, from: call.from }, () => {
      const reply = new Promise<Sent>((resolve) => this.#held.set(call, resolve));
      this.#advance();
      return { reply, cancel: () => void this.#held.delete(call) };
    });
  }

  /** Once nothing is under way, sends the held calls after a pause or a change of the hosts. */
  #advance(): void {
    if (this.#underWay > 0 || this.#isPausing) return;
    if (this.#held.size === 0) return this.#host.onIdle(this);
    const { services: { cluster }, owners, ended } = this.#host;
    const release = () => this.#release();
    this.#isPausing = true;
    cluster.until(() => true, this.#pauseMs, ended, owners.path).then(release, release);
    this.#pauseMs = Math.min(2 * this.#pauseMs, LAST_PAUSE_MS);
  }

  #release(): void {
    const target = this.#host.owners.of(this.key)?.target;
    const held = [...this.#held].sort(([one], [other]) => one.serial - other.serial);
    // If all held calls were cancelled during the pause, newer ones may be under way.
    for (const [call, resolve] of this.#underWay > 0 ? [] : held) {
      const failure = this.#failureOf(call);
      if (failure === undefined && target === undefined) continue;
      this.#held.delete(call);
      const reply = failure === undefined && target !== undefined
        ? this.#resend(call, target)
        : refused(failure ?? this.#host.noHost(), call.onRefused);
      reply.catch(() => {}); // `#hold` awaits it a few microtasks later
      resolve({ reply });
      if (this.#held.has(call)) break; // refused at once: the others must not overtake it
    }
    this.#isPausing = false;
    this.#advance();
  }

  #resend(call: Call, target: ActorTarget): Promise<unknown> {
    const send = () => this.#send(call, target, this.#withTimeLeft(call));
    const run = () =>
      runAcrossTurns(call.from ?? new Envelope(undefined, undefined), () => withoutGate(send));
    return call.scope?.(run) ?? run();
  }

  #failureOf(call: Call): Error | undefined {
    const now = this.#host.services.clock.now();
    call.retriedAt ??= now;
    const waitedMs = call.deadline === Infinity ? now - call.retriedAt : 0;
    return reasonToGiveUp(this.#host, waitedMs, this.#refusal);
  }

  #withTimeLeft({ options, deadline }: Call): CallOptions | undefined {
    if (deadline === Infinity) return options;
    return { ...options, timeoutMs: Math.max(0, deadline - this.#host.services.clock.now()) };
  }

  get #label(): string {
    return labelOf(this.#host.owners.name, this.key);
  }
}

const marked = remembering((method) => KEY_MARK + method);

/** How long a call without a deadline waits for any host, and for one that accepts it. */
const [NO_HOST_MS, NO_OWNER_MS] = [5_000, 60_000];

/** Why the search for an owner is over; `undefined` while it goes on. */
export function reasonToGiveUp(
  host: LaneHost,
  waitedMs: number,
  refusal: Error | undefined,
): Error | undefined {
  const { owners: { current, failure }, ended } = host;
  if (ended.aborted) return ended.reason;
  if (current.length > 0) return waitedMs >= NO_OWNER_MS ? refusal : undefined;
  const isLasting = isPulsingError(failure) && !failure.retryable;
  return isLasting || waitedMs >= NO_HOST_MS ? host.noHost() : undefined;
}

/** Whether a refusal means that the key has, or will get, another owner. */
export function isElsewhere(error: unknown): boolean {
  return isActorGone(error) || isPulsingError(error, "not-owner");
}

function tooManyHeld(actor: string): PulsingRuntimeError {
  return new PulsingRuntimeError(
    `Cannot call ${actor}: too many calls wait for an owner (limit "maxPendingCalls")`,
    { kind: "limit-exceeded", retryable: true, actor },
  );
}
