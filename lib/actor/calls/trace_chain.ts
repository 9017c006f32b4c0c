/**
 * Trace chains: a call together with all calls that it led to, on any node.
 *
 * A chain is a trace of W3C Trace Context, and each message of it is a span. Ids are drawn only
 * when something reads them or the message leaves the node. So a local call costs nothing extra.
 *
 * @module
 */

import type { Random } from "../../world/random.ts";

/** The position of one message in its chain. All numbers have 32 bits. */
export interface TracePoint {
  /** The trace id, 128 bits. */
  readonly trace: readonly [number, number, number, number];
  /** The span id, 64 bits. */
  readonly span: readonly [number, number];
  /** The flags of W3C Trace Context. */
  readonly flags: number;
}

const SAMPLED = 1;
const FORM = /^[0-9a-f]{2}-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})(-|$)/;

/** The chain that a message belongs to. */
export class TraceChain {
  /** The user for whom the chain runs, as JSON. Only a chain that a client began has one. */
  readonly userJson: string | undefined;
  /** The span that the chain continues; `undefined` if it begins here. */
  readonly origin: TracePoint | undefined;
  #trace: TracePoint["trace"] | undefined;

  /** @param origin The chain on the node where it began; absent when it begins here. */
  constructor(origin?: TracePoint, userJson?: string) {
    this.userJson = userJson;
    this.#trace = origin?.trace;
    this.origin = origin;
  }

  /** Draws the position for a new message. */
  point(source: Random): TracePoint {
    const random = source.traces ?? source;
    const trace = this.#trace ??= [random.next(), random.next(), random.next(), nonZero(random)];
    return { trace, span: [random.next(), nonZero(random)], flags: this.origin?.flags ?? SAMPLED };
  }
}

/** Formats a position as a `traceparent` header. */
export function formatTraceparent({ trace, span, flags }: TracePoint): string {
  return `00-${trace.map(word).join("")}-${span.map(word).join("")}-${
    flags.toString(16).padStart(2, "0")
  }`;
}

/**
 * Parses a `traceparent` header; returns `undefined` when it is malformed, as the standard
 * requires.
 */
export function parseTraceparent(text: string): TracePoint | undefined {
  const match = FORM.exec(text);
  if (match === null || text.startsWith("ff")) return undefined;
  const [, trace = "", span = "", flags = ""] = match;
  if (text.startsWith("00") && text.length !== 55) return undefined;
  if (/^0+$/.test(trace) || /^0+$/.test(span)) return undefined;
  const at = (digits: string, index: number) =>
    parseInt(digits.slice(index * 8, index * 8 + 8), 16);
  return {
    trace: [at(trace, 0), at(trace, 1), at(trace, 2), at(trace, 3)],
    span: [at(span, 0), at(span, 1)],
    flags: parseInt(flags, 16),
  };
}

function word(value: number): string {
  return value.toString(16).padStart(8, "0");
}

/** Draws a part of an id. Ids must not be all zeros. */
function nonZero(random: Random): number {
  return random.next() || 1;
}
