/**
 * Decides which entities of a node go to sleep, that is, leave memory until their next call.
 *
 * An entity sleeps when it has been idle for `idleMs`. When too many are awake, the least recently
 * used ones sleep earlier. An entity with a running call or an open stream never sleeps, so the
 * limits can be exceeded for a while.
 *
 * Each entity may also cache items of its stored lists and maps. States and caches share the limit
 * `maxAwakeBytes`. Above it, the caches that were written to longest ago are dropped first, so no
 * entity sleeps for the sake of a cache.
 *
 * @module
 */

import { outsideCalls } from "../../../actors/actor/current_call.ts";
import type { Clock, Timer } from "../../../base/platform/clock.ts";
import type { EntityDefinition } from "../entity_types.ts";

/** The shortest time between two sweeps for idle entities. */
const MIN_PAUSE_MS = 10;

/** An entity that is awake. */
export interface AwakeEntity {
  readonly isIdle: boolean;
  /** How many times `idleMs` it stays awake, unless its room is needed. At least 1. */
  readonly idleFactor: number;
  /** The bytes in the entity's cache of list and map items. */
  readonly cacheBytes: number;
  dropCache(): void;
  sleep(): void;
}

type Bounds = Pick<EntityDefinition, "idleMs" | "maxAwake" | "maxAwakeBytes">;

/**
 * The awake entities of one class, in the order of their last use. `EntityHost` owns it. One timer
 * serves them all.
 */
export class AwakeEntities {
  bounds: Bounds;
  readonly #clock: Clock;
  readonly #entries = new Map<AwakeEntity, { usedAt: number; bytes: number }>();
  /** The size of each cache, in the order of the last write. */
  readonly #caches = new Map<AwakeEntity, number>();
  #newest: AwakeEntity | undefined = undefined;
  #bytes = 0;
  #cacheBytes = 0;
  #timer: Timer | undefined = undefined;
  #isSweepDue = false;

  constructor(bounds: Bounds, clock: Clock) {
    this.bounds = bounds;
    this.#clock = clock;
  }

  get size(): number {
    return this.#entries.size;
  }

  /** The encoded size of all states and cached items. */
  get bytes(): number {
    return this.#bytes + this.#cacheBytes;
  }

  add(entity: AwakeEntity, bytes: number): void {
    this.#newest = entity;
    this.#entries.set(entity, { usedAt: this.#clock.now(), bytes: 0 });
    this.resize(entity, bytes);
    if (this.#timer === undefined) this.#sweepAfter(this.bounds.idleMs);
  }

  /** Notes the size of an entity's state, and that of its cache. */
  resize(entity: AwakeEntity, bytes: number): void {
    const entry = this.#entries.get(entity);
    if (entry === undefined) return;
    this.#bytes += bytes - entry.bytes;
    entry.bytes = bytes;
    this.#countCache(entity, entity.cacheBytes);
    if (this.bytes > this.bounds.maxAwakeBytes) this.#dropCaches();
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
    this.#countCache(entity, 0);
    if (entity === this.#newest) this.#newest = undefined;
    if (this.#entries.size === 0) this.#sweepAfter(Infinity);
  }

  get #isOverLimit(): boolean {
    return this.#entries.size > this.bounds.maxAwake || this.#bytes > this.bounds.maxAwakeBytes;
  }

  #countCache(entity: AwakeEntity, bytes: number): void {
    if (bytes === 0 && this.#caches.size === 0) return;
    this.#cacheBytes += bytes - (this.#caches.get(entity) ?? 0);
    this.#caches.delete(entity);
    if (bytes > 0) this.#caches.set(entity, bytes);
  }

  #dropCaches(): void {
    for (const entity of this.#caches.keys()) {
      this.#countCache(entity, 0);
      entity.dropCache();
      if (this.bytes <= this.bounds.maxAwakeBytes) return;
    }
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
