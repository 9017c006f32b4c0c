/**
 * What workflows need of entities beyond their public API. They import no other internal file.
 *
 * A run is an entity that works between its calls: it takes turns of its own, follows a list until
 * the run has ended, and keeps its key while it is busy.
 *
 * @module
 */

import type { Envelope } from "../actor/calls/envelope.ts";
import { currentEnvelope } from "../actor/current_call.ts";
import type { EntityKey } from "../actor/entity_context.ts";
import type { ServiceHost } from "../system/services/service_host.ts";
import type { LogFields } from "../world/logger.ts";
import type { EntityCell } from "./instance/entity_cell.ts";
import type { ListField } from "./instance/collections/list_field.ts";
import { type SideWork, turnBeside } from "./instance/side_work.ts";
import { routerOf } from "./node_entities.ts";
import type { InspectedEntity } from "./protocol.ts";
import type { RecordCodec } from "./storage/record_codec.ts";
import type { StoredList } from "./stored_collections.ts";

export type { SideWork };
export { searchPauses } from "./ownership/known_hosts.ts";

/** Encodes values as the storage of a class does. */
export type ValueCodec = Pick<RecordCodec, "encode" | "encodeItem" | "decode">;

/** One instance of an entity, for code that works beside its calls. */
export interface EntityInstance {
  readonly services: ServiceHost;
  readonly key: EntityKey;
  readonly codec: ValueCodec;
  /** Whether its key has left this node, or is about to. */
  readonly hasMoved: boolean;
  /** False once it cannot store any more. The entity has then logged why. */
  readonly canStore: boolean;
  /** Makes a message one of this entity, so that its code has the context and the gate. */
  adopt(envelope: Envelope): void;
  /**
   * Runs synchronous code as a turn of this instance, as soon as no call is running.
   *
   * @returns Resolves when its changes and all earlier ones are stored.
   */
  turn(envelope: Envelope, body: () => void): Promise<void>;
  /** In a turn: sets the stored timer that calls a method, or removes it with `undefined`. */
  setTimer(method: string, at: number | undefined): void;
  /** In a turn: deletes the entity. */
  delete(): void;
  /** In a stream: yields the stored items from an index on, until a condition holds at the end. */
  followUntil<T>(
    list: StoredList<T>,
    from: number,
    isComplete: () => boolean,
  ): AsyncIterableIterator<T>;
  /** Ends the instance without another write. */
  fail(): void;
  warn(message: string, fields?: LogFields): void;
}

/** In `onStart`: gives the starting instance its side work, and returns that instance. */
export function attachSideWork(work: SideWork): EntityInstance {
  const cell = currentEnvelope()?.cell as EntityCell; // `onStart` of an entity runs
  cell.attachSideWork(work);
  return new CellInstance(cell);
}

/** The stored `state` of a key, as its owner reads it. No entity wakes for it. */
export async function readStoredState(
  services: ServiceHost,
  { className, key, signal }: {
    className: string;
    key: EntityKey;
    signal?: AbortSignal | undefined;
  },
): Promise<unknown> {
  const { owners } = routerOf(services, className);
  const owner = owners.of(JSON.stringify(key))?.target;
  if (owner === undefined) throw owners.noHost();
  const found = await owner.ask("inspect", [key], { signal });
  return (found as InspectedEntity | undefined)?.state; // see `HostActor`
}

class CellInstance implements EntityInstance {
  readonly services: ServiceHost;
  readonly key: EntityKey;
  readonly codec: ValueCodec;
  readonly #cell: EntityCell;

  constructor(cell: EntityCell) {
    this.#cell = cell;
    this.services = cell.home.services;
    this.key = cell.entity.key;
    this.codec = cell.home.codec;
  }

  get hasMoved(): boolean {
    return this.#cell.hasMoved;
  }

  get canStore(): boolean {
    return this.#cell.writer.isOpen;
  }

  adopt(envelope: Envelope): void {
    envelope.cell = this.#cell;
  }

  turn(envelope: Envelope, body: () => void): Promise<void> {
    return turnBeside(this.#cell, envelope, body);
  }

  setTimer(method: string, at: number | undefined): void {
    const { entity } = this.#cell;
    if (at === undefined) entity.unschedule(method);
    else void entity.schedule<Record<string, () => void>>(method, { at })[method]?.();
  }

  delete(): void {
    this.#cell.entity.delete();
  }

  followUntil<T>(
    list: StoredList<T>,
    from: number,
    isComplete: () => boolean,
  ): AsyncIterableIterator<T> {
    return (list as ListField<T>).followUntil(from, isComplete); // as every stored list is
  }

  fail(): void {
    this.#cell.writer.close();
    void this.#cell.stop("failed");
  }

  warn(message: string, fields?: LogFields): void {
    this.#cell.entity.warn(message, fields);
  }
}
