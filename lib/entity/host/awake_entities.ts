/**
 * Decides which entities go to sleep.
 *
 * An entity sleeps when it has been idle for `idleMs`. When too many are awake, the least recently
 * used ones sleep earlier. An entity with a running call or an open stream never sleeps, so the
 * limits can be exceeded for a while.
 *
 * @module
 */

import { outsideCalls } from "../../actor/current_call.ts";
import type { Clock, Timer } from "../../world/clock.ts";
import type { EntityDefinition } from "../entity_types.ts";

/** The shortest time between two sweeps for idle entities. */
const MIN_PAUSE_MS = 10;

/** An entity that is awake. */
export interface AwakeEntity {
  readonly isIdle: boolean;
  /** How many times `idleMs` it stays awake, unless its room is needed. At least 1. */
  readonly idleFactor: number;
  sleep(): void;
}

type Bounds = Pick<EntityDefinition, "idleMs" | "maxAwake" | "maxAwakeBytes">;

/** The awake entities of one class, in the order of their last use. One timer serves them all. */
export class AwakeEntities {
  bounds: Bounds;
  readonly #clock: Clock;
  readonly #entries = new Map<AwakeEntity, { usedAt: number; bytes: number }>();
  #newest: AwakeEntity | undefined = undefined;
  #bytes = 0;
  #timer: Timer | undefined = undefined;
  #isSweepDue = false;

  constructor(bounds: Bounds, clock: Clock) {
    this.bounds = bounds;
    this.#clock = clock;
  }

  get size(): number {
    return this.#entries.size;
  }

  /** The encoded size of all states. */
  get bytes(): number {
    return this.#bytes;
  }

  add(entity: AwakeEntity, bytes: number): void {
    this.#newest = entity;
    this.#entries.set(entity, { usedAt: this.#clock.now(), bytes: 0 });
    this.resize(entity, bytes);
    if (this.#timer === undefined) this.#sweepAfter(this.bounds.idleMs);
  }

  resize(entity: AwakeEntity, bytes: number): void {
    const entry = this.#entries.get(entity);
    if (entry === undefined) return;
    this.#bytes += bytes - entry.bytes;
    entry.bytes = bytes;
    if (this.#isOverLimit) this.#sweepSoon();
  }

  /** Marks an entity as the most recently used. */
  touch(entity: AwakeEntity): void {
    const entry = this.#entries.get(entity);
    if (entry === undefined) return;
    entry.usedAt = this.#clock.now();
    if (this.#isOverLimit) this.#sweepSoon();
    if (entity === this.#newest) return;
    this.#entries.delete(entity);
    this.#entries.set(entity, entry);
    this.#newest = entity;
  }

  delete(entity: AwakeEntity): void {
    this.#bytes -= this.#entries.get(entity)?.bytes ?? 0;
    this.#entries.delete(entity);
    if (entity === this.#newest) this.#newest = undefined;
    if (this.#entries.size === 0) this.#sweepAfter(Infinity);
  }

  get #isOverLimit(): boolean {
    return this.#entries.size > this.bounds.maxAwake || this.#bytes > this.bounds.maxAwakeBytes;
  }

  #sweepSoon(): void {
    if (this.#isSweepDue) return;
    this.#isSweepDue = true;
    outsideCalls(() => this.#clock.defer(() => this.#sweep()));
  }

  #sweepAfter(delayMs: number): void {
    this.#timer?.cancel();
    const set = () => this.#clock.setTimer(() => this.#sweep(), Math.max(delayMs, MIN_PAUSE_MS));
    this.#timer = delayMs === Infinity ? undefined : outsideCalls(set);
  }

  #sweep(): void {
    const { idleMs } = this.bounds;
    const now = this.#clock.now();
    this.#isSweepDue = false;
    for (const [entity, { usedAt }] of this.#entries) {
      const leftMs = usedAt + idleMs - now;
      if (leftMs > 0 && !this.#isOverLimit) return this.#sweepAfter(leftMs);
      const lingers = !this.#isOverLimit && now < usedAt + idleMs * entity.idleFactor;
      if (lingers || !entity.isIdle) continue;
      this.delete(entity);
      entity.sleep();
    }
    if (this.#entries.size > 0) this.#sweepAfter(idleMs);
  }
}
