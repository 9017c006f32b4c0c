/**
 * The interface through which a link uses the node at its own end: to find actors, to convert
 * references, and to report events.
 */

import type { Envelope } from "../actor/calls/envelope.ts";
import type { DeadLetters } from "../actor/dead_letters.ts";
import type { LostTells } from "../actor/lost_tells.ts";
import type { Terminated, Watcher } from "../actor/termination_notice.ts";
import type { ActorId, NodeId } from "../../base/address.ts";
import type { Limits } from "../../base/limits.ts";
import type { RefRecord } from "../wire/codec.ts";
import type { ClassRules } from "../wire/codec_hooks.ts";
import type { ZeroCopyMode } from "../wire/zero_copy.ts";
import type { Clock } from "../../base/platform/clock.ts";
import type { Logger } from "../../base/platform/logger.ts";
import type { Random } from "../../base/platform/random.ts";
import type { RateLimitedWarnings } from "../../base/platform/rate_limited_warnings.ts";
import type { ByteCounters } from "./sent_byte_counters.ts";
import type { SlabPool } from "./frames/slab_pool.ts";
import type { NodeCertificates } from "./handshake/node_certificates.ts";
import type { PassphraseProofs } from "./handshake/passphrase_proofs.ts";
import type { Link } from "./link.ts";

/**
 * Takes messages that arrive over a link: an actor of this node, or a target that passes them on to
 * an actor elsewhere.
 */
export interface Addressee {
  /** Its path, if it is known. */
  readonly path?: string | undefined;
  /** Whether the next message has to wait for a place in its mailbox; absent without a mailbox. */
  readonly mustWait?: boolean;
  /**
   * Takes a message and answers it, if need be with a refusal.
   *
   * @returns The refusal, if that was at once.
   */
  post(message: Envelope): Error | undefined;
  /** Tells a watcher, once, when the actor ends. */
  watch(watcher: Watcher): void;
  /** Takes back a {@link Addressee.watch}. */
  unwatch(watcher: Watcher): void;
}

/** The node at this end of a link. */
export interface LinkHost {
  readonly nodeId: NodeId;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Rate-limits the warnings that a peer can trigger as often as it likes. */
  readonly warnings: RateLimitedWarnings;
  readonly limits: Limits;
  readonly random: Random;
  readonly deadLetters: DeadLetters;
  readonly lostTells: LostTells;
  /** Proves and checks in handshakes that a node knows the passphrase; absent without one. */
  readonly proofs: PassphraseProofs | undefined;
  /** The certificates for encrypted connections; with them, links over plain ones are refused. */
  readonly certificates: NodeCertificates | undefined;
  /** Memory for copies of large buffers, shared by all links of the node. */
  readonly slabs: SlabPool;
  /** How buffers in messages are sent. */
  readonly zeroCopy: ZeroCopyMode;
  /** How instances of classes are sent; absent: as themselves if declared. */
  readonly classes?: ClassRules;
  /** Whether errors are sent with their stacks. */
  readonly sendsStacks: boolean;
  readonly counters: ByteCounters;
  /**
   * Finds the target of a message by the name that the peer uses for it: mostly an actor id. On a
   * node that is the `ActorCell` with this id, or else a relay to the worker that has the actor.
   */
  cellWithId(target: string): Addressee | undefined;
  /** Returns how an actor has ended, for an id that `cellWithId` does not find. */
  endOf(actorId: ActorId): Terminated;
  /** Makes a live reference or proxy of a record that has arrived. */
  attachRef(record: RefRecord): unknown;
  /** Makes the record to send for a reference or proxy; `undefined` for other objects. */
  detachRef(value: object): RefRecord | undefined;
  /** Called when an actor of the peer has ended that is watched here. */
  onTerminated(link: Link, end: Pick<Terminated, "id" | "reason" | "error">): void;
  /** Called when the peer refuses a watch because there are too many. */
  onUnwatched(link: Link, actorId: ActorId): void;
  /** Takes a message about members or actor names, such as gossip, for this node's `Cluster`. */
  onControl(link: Link, message: unknown): void;
  /**
   * Called when a node takes no more tells. Resolves when the other threads of this node have sent
   * their last ones, and never rejects; `undefined` if there are none.
   */
  onClosing?(nodeId: NodeId): Promise<unknown> | undefined;
  /** Called once when the link has ended; everything that was pending on it has failed by then. */
  onDown(link: Link, error: Error): void;
}
