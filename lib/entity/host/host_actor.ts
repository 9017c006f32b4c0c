/** The actor `system/entities/<class>`, through which other nodes and tools reach a host. */

import type { Envelope } from "../../actor/calls/envelope.ts";
import { ClassBody } from "../../actor/cell/actor_body.ts";
import { ActorCell } from "../../actor/cell/actor_cell.ts";
import { methodsOf } from "../../actor/classes/methods.ts";
import { currentContext } from "../../actor/context.ts";
import type { EntityKey } from "../../actor/entity_context.ts";
import type { Metadata } from "../../actor/metadata.ts";
import type { SpawnCellOptions } from "../../actor/spawn_options.ts";
import { PulsingRuntimeError } from "../../errors.ts";
import { runtimeActor } from "../../system/services/runtime_actor_marks.ts";
import { takeAddress } from "../call_address.ts";
import { malformedKey } from "../errors.ts";
import { isKeyText, keyText } from "../key.ts";
import type {
  HandoverStatus,
  HostCounters,
  HostStats,
  InspectedEntity,
  MovedRecord,
  Watched,
} from "../protocol.ts";
import { load } from "./activation.ts";
import type { EntityHost } from "./entity_host.ts";

/** Keys in one answer to `handover`. */
const MAX_BUSY_KEYS = 4_096;

/** Starts the actor of a host, which makes the node an owner of keys. */
export async function spawnHostActor(
  host: EntityHost,
  onStop: () => Promise<void>,
): Promise<ActorCell> {
  const { services: { node }, owners } = host;
  const actor = runtimeActor(new HostActor(host, onStop));
  const makeBody = () => new ClassBody(actor, methodsOf(HostActor), false);
  const options: SpawnCellOptions = {
    path: owners.path,
    className: owners.name, // interceptors of a caller see the class that it calls
    mailboxCapacity: undefined,
    mailboxOverflow: "wait",
    supervision: undefined,
    isPublic: true,
    makeCell(actorId) {
      const cell = new HostCell(host, node, actorId, makeBody, options);
      owners.enter(cell, actor.metadata());
      return cell;
    },
  };
  return await node.spawn(makeBody, options);
}

/** Passes calls for entities on without a turn of its own. */
class HostCell extends ActorCell {
  readonly #host: EntityHost;

  constructor(host: EntityHost, ...cell: ConstructorParameters<typeof ActorCell>) {
    super(...cell);
    this.#host = host;
  }

  override post(envelope: Envelope): PulsingRuntimeError | undefined {
    const address = takeAddress(envelope);
    return address === undefined ? super.post(envelope) : void this.#host.route(envelope, address);
  }
}

class HostActor {
  readonly onStop: () => Promise<void>;
  readonly #host: EntityHost;
  readonly #backend: string;
  readonly #since: number;

  constructor(host: EntityHost, onStop: () => Promise<void>) {
    const { definition: { backend }, services: { node }, owners } = this.#host = host;
    this.onStop = onStop;
    this.#backend = typeof backend === "string" ? backend : "custom";
    // Later than all known hosts, also if the clock of this machine is behind.
    this.#since = Math.max(node.clock.wallTime(), ...owners.others.map(({ since }) => since + 1));
  }

  metadata(): Metadata {
    const { definition: { version }, storage: { id = "" } } = this.#host;
    return { backend: this.#backend, storage: id, version: `${version}`, since: `${this.#since}` };
  }

  get counters(): HostCounters {
    const { definition: { name }, awake, counts } = this.#host;
    return { name, awake: awake.size, awakeBytes: awake.bytes, ...counts };
  }

  async stats(): Promise<HostStats> {
    const { storage, mover } = this.#host;
    const stored = await storage.count();
    return { ...this.counters, backend: this.#backend, stored, isShared: mover === undefined };
  }

  awakeKeys(limit = 100): EntityKey[] {
    const awake = this.#host.slots.values().filter(({ cell }) => cell !== undefined);
    return [...awake.take(limit)].map(({ key }) => JSON.parse(key));
  }

  /** What is stored for a key. Any host asks the owner, and no entity wakes. */
  async inspect(key: EntityKey, where?: "here"): Promise<unknown> {
    const { owners, slots, codec, services: { nodeId } } = this.#host;
    const text = keyText(key);
    if (where === undefined && !owners.isOwn(text)) {
      return await owners.of(text)?.target.ask("inspect", [key, "here"]);
    }
    const { content } = await load(this.#host, text);
    return content && {
      key,
      nodeId,
      isAwake: slots.get(text)?.cell !== undefined,
      version: content.version,
      state: codec.decode(content.state),
      timers: content.timers.map(({ args: _, ...timer }) => timer),
    } satisfies InspectedEntity;
  }

  async watch(key: string, seen: number): Promise<Watched> {
    if (!isKeyText(key)) throw malformedKey();
    return await this.#host.watchers.watch(key, Number(seen), currentContext().signal);
  }

  handover(): HandoverStatus {
    const { owners, slots, mover } = this.#host;
    this.#host.followOwners();
    const busy = [...slots.keys().filter((key) => !owners.isOwn(key)).take(MAX_BUSY_KEYS)];
    const hasMore = busy.length === MAX_BUSY_KEYS || mover?.moving !== undefined;
    return { owners: owners.current.map(({ nodeId }) => nodeId), busy, hasMore };
  }

  adopt(records: readonly MovedRecord[], sender: "leaving" | "staying"): boolean {
    if (Array.isArray(records) && records.every(isMovedRecord)) {
      return this.#host.mover?.adopt(records, sender) ?? false;
    }
    throw new PulsingRuntimeError("Cannot adopt the records: they are malformed", {
      kind: "invalid-message",
    });
  }
}

function isMovedRecord(record: Partial<MovedRecord> | null): boolean {
  const { key = "", revision, bytes, dueAt = 0 } = record ?? {};
  return isKeyText(key) && Number.isSafeInteger(revision) && bytes instanceof Uint8Array &&
    Number.isFinite(dueAt);
}
