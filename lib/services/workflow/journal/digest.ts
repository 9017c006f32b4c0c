/**
 * The _digest_ of a workflow run's journal: a short summary, such as the number of steps and the
 * awaited events. A `status` without steps is answered from it, and so need not read the journal.
 * How a run has failed is not part of it, since the journal's last record says that.
 *
 * @module
 */

import type { History } from "./history.ts";

/** A run gets no digest if it has more open waits and names of unconsumed events than this. */
const MAX_NAMES = 64;
/** A run gets no digest if the event names in it would have more characters than this in all. */
const MAX_CHARACTERS = 2_048;

/**
 * A summary of a journal. Its field names are stored, and so are fixed. Empty lists are left out.
 */
export interface Digest {
  /**
   * The length of the journal for which the digest holds. A working run and a host of 0.4.0 add
   * records without renewing the stored digest.
   */
  readonly length: number;
  readonly steps: number;
  readonly waitingFor?: readonly string[];
  readonly untaken?: readonly string[];
  readonly cancelledAt?: number;
}

export function digestOf(history: History): Digest {
  const { length, entries, waitingFor, inbox, inboxSize, cancelled } = history;
  return {
    length,
    steps: entries.size,
    ...(waitingFor.length > 0 && { waitingFor }),
    ...(inboxSize > 0 && { untaken: [...inbox.keys()] }),
    ...(cancelled !== undefined && { cancelledAt: cancelled.at }),
  };
}

/** Like {@link digestOf}, but `undefined` if the digest is too large to be made for each write. */
export function smallDigestOf(history: History): Digest | undefined {
  const waitCount = history.end === undefined ? history.openWaits.size : 0;
  if (waitCount + history.inbox.size > MAX_NAMES) return undefined;
  const digest = digestOf(history);
  const characters = charactersOf(digest.waitingFor) + charactersOf(digest.untaken);
  return characters > MAX_CHARACTERS ? undefined : digest;
}

function charactersOf(names: readonly string[] | undefined): number {
  return names?.reduce((sum, { length }) => sum + length, 0) ?? 0;
}
