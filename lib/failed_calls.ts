/** Whether a failed call may have run, and whether it is worth sending again. */

import { type ErrorKind, isPulsingError } from "./errors.ts";

/** What a kind says about the call that failed with it. */
interface KindFacts {
  /**
   * Why the call failed. It may have run if it was `"cut-off"`, and has not run in the other cases.
   *
   * - `"gone"`: the actor that it was sent to no longer exists.
   * - `"unreached"`: the actor's node could not be reached.
   * - `"nobody"`: there was no actor or node to send it to.
   * - `"moved"`: another node has the bucket, topic or entity.
   * - `"declined"`: it was rejected, and sending it elsewhere would not help or is not allowed.
   * - `"cut-off"`: the actor or the link ended before the answer.
   */
  readonly cause: "gone" | "unreached" | "nobody" | "moved" | "declined" | "cut-off";
  /** Whether gateway clients may rely on this kind to mean that their request had no effect. */
  readonly isRefusal: boolean;
}

/**
 * The kinds that decide whether a call is sent again. The other kinds say nothing about that.
 *
 * The table has three users, each with its own question:
 *
 * - A reference by name resends a call to another of its actors ({@link isActorGone}). That helps
 *   only if the chosen actor is missing. It does not help if there was nobody to choose.
 * - A queue looks for the owner of a bucket until a deadline ({@link effectOfFailedCall}), so it
 *   also outlasts a time without an owner. It repeats calls that were cut off as well, because a
 *   bucket recognizes what it has done before.
 * - A gateway resends nothing, but its clients do ({@link isRefusalKind}). An actor that has begun
 *   its work may pass on the error of a call of its own, which must not look like a refusal.
 */
const KIND_FACTS: { readonly [Kind in ErrorKind]?: KindFacts } = {
  "actor-not-found": { cause: "gone", isRefusal: true },
  "actor-stopped": { cause: "gone", isRefusal: false },
  "node-unreachable": { cause: "unreached", isRefusal: true },
  "handshake-failed": { cause: "unreached", isRefusal: false },
  "no-instance": { cause: "nobody", isRefusal: true },
  "node-not-found": { cause: "nobody", isRefusal: true },
  "not-owner": { cause: "moved", isRefusal: false },
  "method-not-found": { cause: "declined", isRefusal: true },
  "mailbox-full": { cause: "declined", isRefusal: true },
  "unauthenticated": { cause: "declined", isRefusal: true },
  "forbidden": { cause: "declined", isRefusal: true },
  "node-lost": { cause: "cut-off", isRefusal: false },
  "call-interrupted": { cause: "cut-off", isRefusal: false },
};

/** Why a call failed, if the kind of its error says so; see {@link KindFacts.cause}. */
export function causeOfFailedCall(error: unknown): KindFacts["cause"] | undefined {
  return isPulsingError(error) ? KIND_FACTS[error.kind]?.cause : undefined;
}

/** Whether a message was refused because its actor is gone or its node is out of reach. */
export function isActorGone(error: unknown): error is Error {
  const cause = causeOfFailedCall(error);
  return cause === "gone" || cause === "unreached";
}

/**
 * What a failed call may have done; `undefined` if looking for its receiver again would not help.
 */
export function effectOfFailedCall(error: unknown): "not-done" | "maybe-done" | undefined {
  const cause = causeOfFailedCall(error);
  if (cause === undefined || cause === "declined") return undefined;
  return cause === "cut-off" ? "maybe-done" : "not-done";
}

/** Whether a kind tells the client of a gateway that its request did nothing. */
export function isRefusalKind(kind: ErrorKind): boolean {
  return KIND_FACTS[kind]?.isRefusal === true;
}
