/**
 * The messages between workflow steps and their rate limit. They travel between nodes, so their
 * fields are fixed.
 *
 * ```text
 * StepThrottle ─ asks ─► RateClient ═ exchange ═► RateLimiter ─► RateWindow
 *    ▲                   ▲                        ║
 *    │               RatePermit ◄─ Attempt        ║
 *    └────────── the run ◄══════ callSteps ═══════╝
 * ```
 *
 * A step asks when it could begin, so its run already has any slot that `concurrency` requires. It
 * gets a permit, or a place in the line. The run records the place, and may then give up its slot
 * and leave memory. When the window has room, the limit calls the first steps of the line, and they
 * ask again.
 *
 * Only a permit lets an attempt start, and only the stored window gives permits. So a lost, late or
 * repeated message can waste room or delay a step, but never exceeds the count.
 *
 * @module
 */

import type { RunAddress } from "../workflow_types.ts";

/** The brand of what `rateLimit` returns. */
export const IS_RATE_LIMIT: unique symbol = Symbol.for("pulsing.rateLimit");
/** This prefix and the name of a limit form the name of its entity class. */
export const RATE_LIMIT_PREFIX = "rate-limit-";
/** The only key of that class. */
export const RATE_LIMIT_KEY = "window";

/** For how long after its request a permit lets an attempt start. */
export const PERMIT_MS = 10_000;
/** For how long a limit repeats a call. A step that is not called asks again after that time. */
export const CALL_MS = 300_000;

/** A step that needs a permit. */
export interface Waiter {
  readonly run: RunAddress;
  readonly step: string;
}

/** A request for a permit. */
export interface RateAsk {
  readonly waiter: Waiter;
  /** The place that the step has got before. It keeps that place. */
  readonly place: number | undefined;
  /** Whether the limit has called the step, which then goes before the line. */
  readonly isCalled: boolean;
}

/** The requests and reports of one node. The limit applies the reports first. */
export interface RateBatch {
  readonly asks: readonly RateAsk[];
  /** The `countedAt` of permits whose request has reached the provider. Each is sent only once. */
  readonly used: readonly number[];
  /** The same for permits that have started no attempt. */
  readonly unused: readonly number[];
  readonly tokens: number;
  /** For how long a provider wants no requests. */
  readonly holdMs: number;
}

/** Allows one attempt to start. */
export interface RateGrant {
  readonly kind: "permit";
  /** The wall time at which the window counts the start, until the node reports an earlier one. */
  readonly countedAt: number;
  /** How long the request of an attempt may take to reach its provider. */
  readonly travelMs: number;
}

/** Lets a step wait in the line. */
export interface RatePlace {
  readonly kind: "wait";
  readonly place: number;
  /** Whether the step was called, and has come after its room had gone to others. */
  readonly isLate: boolean;
}

/** The answer to a {@link RateAsk}. */
export type RateAnswer = RateGrant | RatePlace;

/** Notifies a run that the limit has reserved room for one of its steps. */
export interface StepCall {
  readonly step: string;
  readonly rateLimit: string;
  readonly place: number;
}

/**
 * A run's answer to a {@link StepCall}.
 *
 * - `"coming"`: the step will ask again.
 * - `"gone"`: the step no longer waits at this place.
 * - `"later"`: the step may be about to record this place, so the call has to be repeated.
 */
export type CallAnswer = "coming" | "gone" | "later";
