/** The default order of actors in reports, which nodes and viewers have to agree on. */

import type { ActorReport } from "../node_report.ts";

/** An actor is hot from this many waiting messages on, or from this share of its thread's time. */
export const HOT: { readonly mailbox: number; readonly busy: number } = { mailbox: 20, busy: 0.25 };

/** An actor is failing from this share of its calls on. */
const FAILING_SHARE = 0.25;

/** More than the calls of any actor. */
const TROUBLED = 1e9;

/** Released nodes report only some of them. */
type Figures = Partial<Pick<ActorReport, "callsPerSecond" | "errorsPerSecond" | "busy">>;

/** Whether so many of an actor's calls fail that it needs attention. */
export function isFailing({ errorsPerSecond = 0, callsPerSecond = 0 }: Figures): boolean {
  return errorsPerSecond >= 1 && errorsPerSecond >= FAILING_SHARE * callsPerSecond;
}

/** Whether an actor takes much of its thread's time, or falls behind. */
export function isOverloaded({ busy = 0 }: Figures, mailboxDepth: number): boolean {
  return busy >= HOT.busy || mailboxDepth >= HOT.mailbox;
}

/** Whether an actor is failing or overloaded. */
export function isTroubled(figures: Figures, mailboxDepth: number): boolean {
  return isFailing(figures) || isOverloaded(figures, mailboxDepth);
}

/** Calls in flight plus calls a second. Troubled actors come first, so that no cut list hides them. */
export function loadOf(figures: Figures, inFlight: number, mailboxDepth: number): number {
  const bonus = isTroubled(figures, mailboxDepth) ? TROUBLED : 0;
  return bonus + inFlight + (figures.callsPerSecond ?? 0);
}
