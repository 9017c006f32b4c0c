/**
 * An entity while it is awake: an anonymous actor whose messages come through the slot of its key.
 *
 * @module
 */

import type { Envelope } from "../../actor/calls/envelope.ts";
import { ActorCell } from "../../actor/cell/actor_cell.ts";
import type { CellOptions } from "../../actor/cell/cell_node.ts";
import { enableGates, runAcrossTurns } from "../../actor/current_call.ts";
import type { ActorId } from "../../address.ts";
import type { PulsingRuntimeError } from "../../errors.ts";
import type { ServiceHost } from "../../system/services/service_host.ts";
import type { LogFields } from "../../world/logger.ts";
import type { EntityDefinition } from "../entity_types.ts";
import type { CallRouter } from "../entity_target.ts";
import { labelOf } from "../errors.ts";
import type { KnownHosts } from "../known_hosts.ts";
import type { RecordCodec, RecordContent } from "../record_codec.ts";
import type { EntityStorage } from "../storage.ts";
import { EntityBody } from "./entity_body.ts";
import { RecordWriter } from "./record_writer.ts";
import { InstanceContext } from "./instance_context.ts";
import { noteFields } from "./new_fields.ts";
import { WorkingState } from "./working_state.ts";
import type { WriteHolds } from "./write_holds.ts";
import { LocalAsk } from "../../actor/calls/local_ask.ts";

/** What the entities of one class on one node share. */
export interface EntityHome {
  readonly services: ServiceHost;
  readonly router: CallRouter;
  readonly definition: EntityDefinition;
  readonly storage: EntityStorage;
  readonly codec: RecordCodec;
  readonly owners: KnownHosts;
  readonly holds: WriteHolds;
  warn(message: string, fields: LogFields): void;
}

/** What a cell tells the slot of its key. */
export interface CellSlot {
  readonly home: EntityHome;
  readonly key: string;
  post(envelope: Envelope): PulsingRuntimeError | undefined;
  /** Takes back messages that the cell will not handle. They go to the next instance. */
  requeue(envelopes: readonly Envelope[]): void;
  onStored(content: RecordContent, revision: number): void;
  onFailure(error: Error): void;
  /** A call or a stream may have ended. */
  onProgress(cell: EntityCell): void;
  onEnd(cell: EntityCell): void;
}

/** The cell of one instance. */
export class EntityCell extends ActorCell {
  readonly home: EntityHome;
  readonly key: string;
  readonly writer: RecordWriter;
  /** `undefined` until the user's constructor has returned. */
  body: EntityBody | undefined = undefined;
  /** Whether it stops because it was not used. */
  isIdling = false;
  readonly #slot: CellSlot;
  #scope: InstanceContext | undefined = undefined;

  constructor(
    slot: CellSlot,
    { actorId, makeBody, options, revision }: {
      actorId: ActorId;
      makeBody: () => EntityBody;
      options: CellOptions;
      revision: number;
    },
  ) {
    const { home, key } = slot;
    const { storage, services: { node }, definition: { name, staleReadMs } } = home;
    super(node, actorId, makeBody, options);
    enableGates();
    this.#slot = slot;
    this.home = home;
    this.key = key;
    const access = { storage, clock: node.clock, staleReadMs, key, label: labelOf(name, key) };
    this.writer = new RecordWriter({
      ...access,
      revision,
      holds: home.holds,
      onFailure: (error) => this.#fail(error),
    });
  }

  /** Runs the user's constructor, which has the context already, and puts the loaded state in. */
  construct(loaded: RecordContent | undefined): EntityBody {
    const { codec, owners, definition: { cls, version } } = this.home;
    const instance = runAcrossTurns(this.runner.hookEnvelope, () => new cls());
    noteFields(cls, Reflect.get(instance, "state"));
    const onStored = this.#slot.onStored.bind(this.#slot);
    const requireUpgraded = (feature: string) => owners.requireUpgraded(feature);
    const store = { codec, version, writer: this.writer, requireUpgraded, onStored };
    return this.body = new EntityBody(this, instance, new WorkingState(instance, store, loaded));
  }

  override get entity(): InstanceContext {
    return this.#scope ??= new InstanceContext(this);
  }

  override get label(): string {
    return labelOf(`${this.className}`, this.key ?? ""); // the base constructor runs without a key
  }

  override get canInterleave(): boolean {
    return false;
  }

  /** A stream, or a method that has returned, can call its own entity without a cycle. */
  override isHandling(serial: number): boolean {
    return this.body?.transactions.running?.serial === serial;
  }

  override post(envelope: Envelope): PulsingRuntimeError | undefined {
    return this.writer.isOpen ? this.#slot.post(envelope) : this.#refuse(envelope);
  }

  /** Takes a message that arrived before the storage last confirmed this instance. */
  deliver(envelope: Envelope): void {
    const reply = envelope instanceof LocalAsk ? envelope.reply : undefined;
    super.post(envelope);
    // The check for a cycle may derive a promise for the sender, who got one at the slot already.
    if (envelope instanceof LocalAsk && envelope.reply !== reply) envelope.reply.catch(() => {});
  }

  override wake(): void {
    super.wake();
    this.#slot.onProgress(this);
  }

  override enter(state: "restarting" | "stopping"): void {
    this.#slot.requeue(this.takeQueued());
    super.enter(state);
  }

  override end(cause?: Error): void {
    this.writer.close();
    this.#slot.requeue(this.takeQueued());
    super.end(cause);
    this.#slot.onEnd(this);
  }

  #refuse(envelope: Envelope): PulsingRuntimeError {
    const error = this.stoppedError();
    envelope.refuse(error);
    return error;
  }

  #fail(error: Error): void {
    this.#slot.onFailure(error);
    if (this.state !== "running") return; // the hook that waits for the write gets the error
    this.runner.failCalls(error);
    void this.stop("failed");
  }
}
