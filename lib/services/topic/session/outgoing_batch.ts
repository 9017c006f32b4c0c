/**
 * A batch of messages that a node publishes to a topic, on its way to the topic's broker.
 *
 * The batch is kept after the broker has accepted it, until all readers have handled it. So it can
 * be sent to the next broker if this one is lost.
 *
 * @module
 */

import type { Timer } from "../../../base/platform/clock.ts";
import type { BatchResult, PublishedBatch } from "../broker_protocol.ts";
import { lateError, type Publication } from "./publication.ts";

/** A batch that is filled, then sent, and kept until all readers have handled it. */
export class OutgoingBatch {
  readonly writerId: string | undefined;
  /** The messages, each with the result that its publisher waits for. */
  readonly publications: Publication[] = [];
  /** The content to send; `undefined` while the batch is open. */
  sealed: PublishedBatch | undefined = undefined;
  /**
   * The position in the broker's log behind the last message, once a broker has accepted the batch.
   */
  end: number | undefined = undefined;
  /** The timeout of all messages without one of their own. */
  timer: Timer | undefined = undefined;

  constructor(writerId: string | undefined) {
    this.writerId = writerId;
  }

  /**
   * Closes the batch, so that no message can be added any more. In the result, `seq` numbers the
   * first message among those of this node's session, and `awaited` lists the messages whose
   * publishers wait for readers, not only for the broker.
   */
  seal(bytes: Uint8Array): void {
    const { publications, writerId } = this;
    const first = publications[0]?.seq ?? 0; // a batch has at least one message
    const awaited = publications.filter(({ isAwaited }) => isAwaited)
      .map(({ seq, mode }) => [seq - first, mode] as const);
    this.sealed = {
      seq: first,
      count: publications.length,
      bytes,
      ...(writerId !== undefined && { writerId }),
      ...(awaited.length > 0 && { awaited }),
    };
  }

  /** Notes that a broker has accepted the batch. */
  taken(result: BatchResult): void {
    this.end = result.end;
    for (const publication of this.publications) publication.taken(result);
  }

  /** Fails the messages without a timeout of their own, since the default one is over. */
  expire(topic: string, timeoutMs: number): void {
    for (const publication of this.publications) {
      if (!publication.isAwaited) publication.fail(lateError(topic, timeoutMs));
    }
  }
}
