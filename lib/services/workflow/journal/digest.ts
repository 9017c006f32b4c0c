/**
 * The facts about a journal that a `status` without steps shows, so that it need not read the
 * journal. How a run has failed is not among them, since the last record says that.
 *
 * @module
 */

import type { History } from "./history.ts";

/** A run with more open waits and names of untaken events has no digest. */
const MAX_NAMES = 64;
/** Nor has a run whose names have more characters in all. */
const MAX_CHARACTERS = 2_048;

/** The names of these fields are stored, and so are fixed. Empty lists are left out. */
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
