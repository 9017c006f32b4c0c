/**
 * Sends the calls of one node to the entities of one class.
 *
 * @module
 */

import { type CallOptions, checkCallOptions } from "../../actor/calls/call_options.ts";
import type { OnRefused } from "../../actor/calls/refusal.ts";
import { Envelope } from "../../actor/calls/envelope.ts";
import { CHANGES } from "../../actor/classes/methods.ts";
import { currentEnvelope, runAcrossTurns } from "../../actor/current_call.ts";
import { PulsingRuntimeError } from "../../errors.ts";
import type { ServiceHost } from "../../system/services/service_host.ts";
import { labelOf } from "../errors.ts";
import { KnownHosts } from "../known_hosts.ts";
import { RecordCodec } from "../record_codec.ts";
import { openChanges } from "./changes.ts";
import { Lane, type LaneHost, LAST_PAUSE_MS } from "./lane.ts";
import { machineOf } from "../../world/clock.ts";
import { ReplyStream } from "../../actor/reply_stream.ts";

/** Lanes without calls that are kept, which saves a busy key from making one for each call. */
const KEPT_LANES = 256;

/** Has a lane for each key with calls under way. */
export class Router implements LaneHost {
  readonly services: ServiceHost;
  readonly owners: KnownHosts;
  readonly ended: AbortSignal;
  heldCalls = 0;
  readonly #lanes = new Map<string, Lane>();
  readonly #idle: Lane[] = [];
  #codec: RecordCodec | undefined = undefined;
  #tells = 0;
  #openCalls = 0;
  #allAnswered: PromiseWithResolvers<void> | undefined = undefined;
  #ticket = "";

  constructor(services: ServiceHost, name: string) {
    this.services = services;
    this.owners = new KnownHosts(this.services, name);
    this.ended = services.ended;
    this.renewTicket();
    services.onShutdown("deliver", () => this.#whenAnswered());
  }

  get ticket(): string {
    return this.#ticket;
  }

  renewTicket(): void {
    this.#ticket = this.services.random.next().toString(36);
  }

  ask(
    key: string,
    method: string | undefined,
    payload: unknown,
    options?: CallOptions,
    onRefused?: OnRefused,
  ): Promise<unknown> {
    const machine = machineOf(this.services.clock);
    if (machine === undefined) return this.#ask(key, method, payload, options, onRefused);
    // A proxy has no system before its call, so the simulator gets a target for this one call.
    const [ask, tell] = [this.#ask.bind(this, key), this.tell.bind(this, key)];
    const target = { path: labelOf(this.owners.name, key), ask, tell };
    machine.adoptTarget(target);
    return target.ask(method, payload, options, onRefused);
  }

  #ask(
    key: string,
    method: string | undefined,
    payload: unknown,
    given?: CallOptions,
    onRefused?: OnRefused,
  ): Promise<unknown> {
    const { node, refs } = this.services;
    const options = node.withTimeout?.({ path: undefined, className: undefined }, given) ?? given;
    if (method === CHANGES) {
      return openChanges(this, this.#codec ??= new RecordCodec(refs), key, options, onRefused);
    }
    if (options !== undefined) checkCallOptions(options);
    // An argument may become part of the state, and a refused call is sent again as it was made.
    const copy = method !== undefined && isFlatList(payload) ? payload : refs.copy(payload);
    let lane = this.#lanes.get(key);
    if (lane === undefined) this.#lanes.set(key, lane = new Lane(this, key));
    return lane.ask(method, copy, options, onRefused);
  }

  /** A tell travels as an ask, because only a refusal shows that the key has moved. */
  async tell(
    key: string,
    method: string | undefined,
    payload: unknown,
    options?: CallOptions,
  ): Promise<void> {
    const { logger, limits } = this.services.node;
    const detached = new Envelope(undefined, undefined); // has the trace, but not the deadline
    detached.sentDuring(currentEnvelope());
    const endless = { ...options, timeoutMs: Infinity };
    const reply = runAcrossTurns(detached, () => this.ask(key, method, payload, endless));
    const actor = labelOf(this.owners.name, key);
    const handled = reply
      .then((answer) => answer instanceof ReplyStream ? answer.cancel() : undefined)
      .catch((error) => logger.error("a told message failed", { actor, method, error }))
      .finally(() => this.#tells--);
    // An entity that waited here for a tell to itself would wait forever.
    const mayWait = detached.from?.cell?.entity === undefined;
    if (++this.#tells > limits.mailboxCapacity && mayWait) await handled;
    else if (this.owners.current.length === 0) await this.#untilHosted(reply);
  }

  /** Rejects if the call fails first, so that a tell to a class that nobody hosts does. */
  async #untilHosted(reply: Promise<unknown>): Promise<void> {
    const { owners, ended, services: { cluster } } = this;
    const answered = reply.then(() => true);
    while (owners.current.length === 0) {
      const changed = cluster.until(() => true, LAST_PAUSE_MS, ended, owners.path);
      if (await Promise.race([answered, changed.then(() => false)])) return;
    }
  }

  countOpen(change: 1 | -1): void {
    if ((this.#openCalls += change) > 0) return;
    this.#allAnswered?.resolve();
    this.#allAnswered = undefined;
  }

  #whenAnswered(): Promise<void> | undefined {
    if (this.#openCalls === 0 || this.owners.current.length === 0) return undefined;
    return (this.#allAnswered ??= Promise.withResolvers()).promise;
  }

  onIdle(lane: Lane): void {
    if (lane.isKept) return;
    lane.isKept = true;
    if (this.#idle.push(lane) <= KEPT_LANES) return;
    for (const old of this.#idle.splice(0, KEPT_LANES / 2)) {
      old.isKept = false;
      if (old.isIdle) this.#lanes.delete(old.key);
    }
  }

  noHost(): Error {
    const { name, path, failure } = this.owners;
    return failure ?? new PulsingRuntimeError(
      `Cannot reach the entities of "${name}": no node has declared the class with entity()`,
      { kind: "no-instance", retryable: true, actor: path },
    );
  }
}

/** Whether a list of arguments needs no copy. */
function isFlatList(payload: unknown): boolean {
  return Array.isArray(payload) && payload.every(isScalar);
}

function isScalar(value: unknown): boolean {
  return typeof value === "string" || typeof value === "number" || typeof value === "boolean";
}
