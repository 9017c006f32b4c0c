/**
 * `Trace`: everything that a report or a timeline shows of a run.
 *
 * Recording only reads. It draws no random number, sets no timer and delays no promise, so a run is
 * the same with and without it.
 *
 * @module
 */

import type { Fields } from "./describe.ts";

/** With more events, the older half is dropped. */
const MAX_EVENTS = 200_000;

/** Who does something, and where. */
export interface Place {
  /** The lane of the timeline: the host of a node, `"network"` or `"test"`. */
  readonly lane: string;
  /** An actor or a step of the workload; empty for the node itself. */
  readonly who: string;
}

/** One thing that has happened. */
export interface TraceEvent extends Place {
  readonly atMs: number;
  readonly kind:
    | "call"
    | "stream"
    | "topic"
    | "queue"
    | "state"
    | "disk"
    | "fault"
    | "member"
    | "log"
    | "check";
  /** What `who` does: "crashes", "calls …". */
  readonly text: string;
  readonly isBad?: boolean;
  /** Whether only the timeline shows it. */
  readonly isDetail?: boolean;
  /** Where the message was sent that arrives here. */
  readonly source?: TraceEvent | undefined;
  /** The call that this is a stage of. */
  readonly call?: TracedCall;
  /** The state of the node from here on. */
  readonly state?: "running" | "frozen" | "killed" | "stopped";
  /** For the start of an actor: its fields, and the last ones of its predecessor. */
  readonly start?: { readonly fields: Fields; readonly before: Fields | undefined };
  /** For checks, invariants and `sometimes`: which one, and its state from here on. */
  readonly check?: { readonly name: string; readonly state: string };
  /** For topics and queues: which one, what is done, and with which message. */
  readonly post?: {
    readonly channel: string;
    readonly role: "send" | "receive" | "subscribe";
    readonly message: string;
  };
}

/** A call with its stages. Those that it never reached are absent. */
export interface TracedCall {
  readonly number: number;
  /** The name of the called actor. */
  readonly target: string;
  /** The method with its arguments. */
  readonly message: string;
  /** The call whose handler has made this one. */
  readonly parent: TracedCall | undefined;
  /** Stands for the process of the caller. */
  readonly sender?: object;
  sent?: TraceEvent | undefined;
  begun?: TraceEvent | undefined;
  finished?: TraceEvent | undefined;
  /** The caller has got the answer or an error. */
  settled?: TraceEvent | undefined;
  /** What the actor has returned or thrown; empty for `undefined`. */
  result?: string;
  /** How the fields of the actor have changed; empty if they have not. */
  changes?: string;
}

/** The events of one cluster, in order. */
export class Trace {
  readonly #now: () => number;
  #events: TraceEvent[] = [];
  #closedAtMs: number | undefined = undefined;

  constructor(now: () => number) {
    this.#now = now;
  }

  get events(): readonly TraceEvent[] {
    return this.#events;
  }

  /** The time up to which events were recorded. */
  get endMs(): number {
    return this.#closedAtMs ?? this.#now();
  }

  /** Records an event; `undefined` once the trace is closed. */
  add({ lane, who }: Place, what: Omit<TraceEvent, keyof Place | "atMs">): TraceEvent | undefined {
    if (this.#closedAtMs !== undefined) return undefined;
    const event = { atMs: this.#now(), lane, who, ...what };
    if (this.#events.push(event) > MAX_EVENTS) this.#events = this.#events.slice(MAX_EVENTS / 2);
    return event;
  }

  /** Ends the recording. What follows a failure cannot explain it. */
  close(): void {
    this.#closedAtMs ??= this.#now();
  }
}
