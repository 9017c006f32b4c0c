/**
 * What nodes say to the host of a class. All of it travels in ordinary calls.
 *
 * @module
 */

import type { EntityKey } from "../actor/entity_context.ts";
import type { NodeId } from "../address.ts";
import type { EntityRecord, StoredEntity } from "./storage.ts";

/**
 * Marks a call to a host as one for an entity. Its value is `<ticket> <key>`.
 *
 * A host that has refused a value refuses all later calls with it, so none overtakes a refused one.
 * The sender repeats them in their order, with a new ticket.
 */
export const KEY_HEADER = ":key";

/**
 * Begins the method of a call whose last argument is the value of {@link KEY_HEADER}.
 *
 * A header makes a call about a quarter slower (`bench/entity_bench.ts`). So it is used only where
 * an interceptor or a trace of the sender would see the changed method and arguments.
 */
export const KEY_MARK = "@";

/** A method of every entity that does nothing. Like any call, it is refused if it closes a cycle. */
export const PROBE = "$probe";

/** The longest time for which `watch` waits for a change. */
export const WATCH_MS = 5_000;

/** The answer to `watch`. */
export interface Watched {
  readonly revision: number;
  /** The encoded state; absent if the revision is the one that the caller has seen. */
  readonly state?: Uint8Array;
}

/** The answer to `handover`: how far a host has let go of the keys that belong to others. */
export interface HandoverStatus {
  /** The nodes that own keys in its view, sorted. */
  readonly owners: readonly NodeId[];
  /** Keys of others that are still awake there. */
  readonly busy: readonly string[];
  /** Whether it has more to let go of than it has listed, such as records in memory. */
  readonly hasMore: boolean;
}

/** A record of the backend `"memory"` on the way to its next owner. */
export interface MovedRecord extends EntityRecord, StoredEntity {
  readonly key: string;
}

/** What a host has in memory and has done since its start. */
export interface HostCounters {
  readonly name: string;
  readonly awake: number;
  readonly awakeBytes: number;
  readonly wakes: number;
  readonly writes: number;
  /** Instances that ended because another one had stored. */
  readonly conflicts: number;
}

/** The answer to `stats`. */
export interface HostStats extends HostCounters {
  readonly backend: string;
  /** Keys in the storage, awake or not. */
  readonly stored: number;
  /** Whether `stored` counts the keys of all nodes. */
  readonly isShared: boolean;
}

/** The answer to `inspect`. */
export interface InspectedEntity {
  readonly key: EntityKey;
  readonly nodeId: NodeId;
  readonly isAwake: boolean;
  readonly version: number;
  readonly state: unknown;
  readonly timers: readonly {
    readonly name: string;
    readonly method: string;
    readonly dueAt: number;
    readonly everyMs: number | undefined;
    readonly failures: number;
  }[];
}

/** Keeps the last results of a conversion. A text that is made anew is hashed anew by each map. */
export function remembering<R>(convert: (text: string) => R): (text: string) => R {
  const known = new Map<string, R>();
  return (text) => {
    let result = known.get(text);
    if (result !== undefined) return result;
    if (known.size >= MAX_REMEMBERED) known.clear();
    result = convert(text);
    if (text.length <= MAX_REMEMBERED) known.set(text, result);
    return result;
  };
}

/** Both the number of texts and the length of each. */
const MAX_REMEMBERED = 256;
