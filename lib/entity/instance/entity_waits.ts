/**
 * Finds entities that wait for each other in calls that began independently.
 *
 * No call chain shows such a cycle, so this is edge chasing. An entity that has awaited another one
 * for a while sends a probe after its call. Each receiver passes it on to those that it waits for,
 * without a turn. If it comes back to its origin, that call is cancelled with `"call-cycle"`.
 *
 * Only one call of a cycle fails: among those that have not begun, the one whose sender has the
 * highest rank. For that, a probe ends at a call that has a better claim than its own.
 *
 * @module
 */

import type { ActorOperations } from "../../actor/actor_ref.ts";
import { waitingActors } from "../../actor/calls/ask_cycle.ts";
import { ObservedPromise } from "../../actor/calls/await_detection.ts";
import { Envelope } from "../../actor/calls/envelope.ts";
import { runAcrossTurns, withoutGate } from "../../actor/current_call.ts";
import { PulsingRuntimeError } from "../../errors.ts";
import type { EntityTarget } from "../entity_target.ts";
import type { EntityDefinition } from "../entity_types.ts";
import { PROBE } from "../protocol.ts";
import type { EntityCell } from "./entity_cell.ts";

/** Ticks of the host, of a second each, between two probes for one call. */
const PROBE_TICKS = 2;
/** An older node answers a probe only when its entity is free. */
const PROBE_MS = 5_000;

/** The argument of {@link PROBE}. The answer is the labels of the cycle, or `undefined`. */
interface Probe {
  readonly id: string;
  /** The class and key of the entity that began it. */
  readonly origin: string;
  readonly originRank: string;
  /** The others describe the call that the probe follows, and the turn that has made it. */
  readonly method: string | undefined;
  readonly rank: string;
  readonly actorId: string;
  readonly serial: number;
}

/** An ask to another entity that has no answer yet. */
interface OpenAsk {
  readonly target: EntityTarget;
  readonly method: string | undefined;
  readonly from: Envelope;
  readonly cycle: AbortController;
  readonly reply: ObservedPromise<unknown>;
  ticks: number;
}

type Cycle = readonly string[] | undefined;

/** The entities that one instance waits for. */
export class EntityWaits {
  readonly #cell: EntityCell;
  readonly #asks = new Set<OpenAsk>();
  /** The probes that were passed on in this and the last tick. Each is passed on once. */
  #seen = [new Set<string>(), new Set<string>()] as const;
  #probes = 0;

  constructor(cell: EntityCell) {
    this.#cell = cell;
  }

  /** Makes an ask of the running turn, and returns the promise for the caller. */
  ask(
    { target, method, from }: Pick<OpenAsk, "target" | "method" | "from">,
    options: Parameters<ActorOperations["ask"]>[2],
    send: (given: typeof options) => Promise<unknown>,
  ): Promise<unknown> {
    const cycle = new AbortController();
    const own = options?.signal;
    const signal = own instanceof AbortSignal ? AbortSignal.any([cycle.signal, own]) : own;
    const sent = send({ ...options, signal: signal ?? cycle.signal });
    const ask = { target, method, from, cycle, reply: ObservedPromise.of(sent), ticks: 0 };
    this.#asks.add(ask);
    sent.then(() => this.#asks.delete(ask), () => {
      this.#asks.delete(ask);
      if (!this.#cell.writer.isOpen) ask.reply.catch(() => {}); // as in `Gate.pass`
    });
    return ask.reply;
  }

  /** Sends probes for the asks that have waited long enough. */
  tick(): void {
    const [newer, older] = this.#seen;
    older.clear();
    this.#seen = [older, newer];
    for (const ask of this.#asks) {
      if (++ask.ticks % PROBE_TICKS === 0 && this.#isBlocking(ask)) void this.#probe(ask);
    }
  }

  /** Whether the running turn is the call that a probe follows, and not one that it waits behind. */
  isRunning({ actorId, serial }: Probe): boolean {
    return waitingActors(this.#cell.body?.transactions.running)
      .some((waiting) => waiting.actorId === actorId && waiting.serial === serial);
  }

  /** Passes a probe on to all entities that the running turn waits for. */
  async passOn(probe: Probe): Promise<Cycle> {
    if (this.#seen.some((seen) => seen.has(probe.id))) return undefined;
    this.#seen[0].add(probe.id);
    const asks = [...this.#asks].filter((ask) => this.#isBlocking(ask));
    // The first cycle counts: an older node on another path may not answer for long.
    const found = (ask: OpenAsk) => this.#follow(ask, probe).then((one) => one ?? Promise.reject());
    return await Promise.any(asks.map(found)).catch(() => undefined);
  }

  async #probe(ask: OpenAsk): Promise<void> {
    const { actorId, label, key, home: { definition } } = this.#cell;
    const id = `${actorId} ${this.#probes++}`;
    const cycle = await this.#follow(ask, {
      id,
      origin: definition.name + key,
      originRank: this.#rank,
    });
    if (cycle === undefined) return;
    const error = new PulsingRuntimeError(
      `Cannot ask ${cycle[1]}: the entities wait for each other, ${[...cycle, label].join(" → ")}` +
        "; let one of them use a tell or a timer, or call a read-only method",
      { kind: "call-cycle", actor: label },
    );
    this.#cell.entity.warn("entities waited for each other, so a call has failed", { error });
    ask.cycle.abort(error);
  }

  /** A cycle counts only if each of its asks is still open when the answer passes it. */
  async #follow(ask: OpenAsk, head: Pick<Probe, "id" | "origin" | "originRank">): Promise<Cycle> {
    const { target, method, from: { serial } } = ask;
    const { actorId, label, home: { services } } = this.#cell;
    const probe: Probe = { ...head, method, rank: this.#rank, actorId, serial };
    const options = { timeoutMs: PROBE_MS, signal: services.ended };
    // In the name of the turn, which decides the system, but as a call that nobody waits for.
    const sender = new Envelope(undefined, undefined);
    sender.cell = this.#cell;
    const send = () => withoutGate(() => target.ask(PROBE, [probe], options));
    const rest = await runAcrossTurns(sender, send).catch(() => undefined);
    return Array.isArray(rest) && this.#isBlocking(ask) ? [label, ...rest] : undefined;
  }

  #isBlocking(ask: OpenAsk): boolean {
    const isOfTurn = ask.from === this.#cell.body?.transactions.running;
    return isOfTurn && ask.reply.isAwaited && this.#asks.has(ask);
  }

  /** Probes go to the new owner of a key that has moved, so only its own can find its cycle. */
  get #rank(): string {
    const { key, home: { definition, owners } } = this.#cell;
    return `${owners.isOwn(key) ? 0 : 1}${definition.name}${key}`;
  }
}

/** The probe in a call to an entity; `undefined` for any other call. */
export function probeIn({ method, payload }: Envelope): Probe | undefined {
  if (method !== PROBE || !Array.isArray(payload)) return undefined;
  const { id, origin, originRank, rank, actorId } = payload[0] ?? {};
  const isProbe = [id, origin, originRank, rank, actorId].every((one) => typeof one === "string");
  return isProbe ? payload[0] : undefined;
}

/** The key that a probe has come to. */
export interface Probed {
  readonly definition: EntityDefinition;
  readonly key: string;
  readonly cell: EntityCell | undefined;
}

/** Answers a probe without waiting for the entity. Never rejects. */
export async function answerProbe(envelope: Envelope, probe: Probe, at: Probed): Promise<void> {
  envelope.succeed(await cycleOf(probe, at));
  envelope.done();
}

function cycleOf(probe: Probe, { definition, key, cell }: Probed): Cycle | Promise<Cycle> {
  if (definition.readOnly.includes(probe.method ?? "")) return undefined; // it waits for nobody
  const waits = cell?.entity.waits;
  const isFirst = probe.id.startsWith(`${probe.actorId} `);
  if (waits?.isRunning(probe) ? isFirst : probe.rank > probe.originRank) return undefined;
  return definition.name + key === probe.origin ? [] : waits?.passOn(probe);
}
