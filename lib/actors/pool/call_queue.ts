/** Hands the free members of a pool to the calls that wait for one, in order. */

import type { ActorRef } from "../actor/actor_ref.ts";
import { Line, type Place } from "../../base/platform/line.ts";

/** A running actor of a pool. */
export interface Member {
  readonly index: number;
  readonly ref: ActorRef;
  /** The calls and items that it has now. */
  calls: number;
  /** Called when it has no calls any more. Set once it takes no new ones. */
  onIdle: (() => void) | undefined;
}

/** A call or an item that waits for a member. */
export interface Turn {
  /** Where it waits. {@link Turns.wait} sets it. */
  place: Place<Turn> | undefined;
  /** Takes the member, and later gives it back with {@link Turns.release}. It must not throw. */
  begin(member: Member): void;
  /** Called in place of `begin` when the pool ends. */
  fail(error: Error): void;
}

/** The members that take calls, and the turns that wait for them. */
export class Turns {
  readonly #callsPerMember: number;
  #members: readonly Member[] = [];
  /** Where the search for a free member begins, so that idle members take turns. */
  #position = 0;
  /** Turns that a lost member has given back. They come first. */
  readonly #repeated = new Line<Turn>();
  readonly #fresh = new Line<Turn>();
  #isDispatching = false;
  #running = 0;
  #onIdle: (() => void) | undefined = undefined;
  /** The error of all turns, once the pool has ended. */
  #end: Error | undefined = undefined;

  constructor(callsPerMember: number) {
    this.#callsPerMember = callsPerMember;
  }

  /** How many calls the members can have at once. */
  get capacity(): number {
    return this.#members.length * this.#callsPerMember;
  }

  /** How many turns wait. */
  get waiting(): number {
    return this.#repeated.size + this.#fresh.size;
  }

  add(member: Member): void {
    this.#members = [...this.#members, member];
    this.#dispatch();
  }

  /** Gives a member no more calls. */
  remove(member: Member): void {
    this.#members = this.#members.filter((other) => other !== member);
  }

  /** Takes a free member, unless others wait for one. */
  take(): Member | undefined {
    return this.waiting === 0 && this.#end === undefined ? this.#takeFree() : undefined;
  }

  /** Lets a turn wait. It may begin or fail before this returns. */
  wait(turn: Turn, kind: "fresh" | "repeated"): void {
    if (this.#end !== undefined) return turn.fail(this.#end);
    const line = kind === "fresh" ? this.#fresh : this.#repeated;
    turn.place = line.add(turn);
    this.#dispatch();
  }

  /** Removes a turn, if it still waits. */
  leave(turn: Turn): void {
    this.#fresh.delete(turn.place);
    this.#repeated.delete(turn.place);
    this.#reportIdle();
  }

  /** Gives back a member that a turn has taken. */
  release(member: Member): void {
    member.calls--;
    this.#running--;
    if (member.calls === 0) member.onIdle?.();
    this.#dispatch();
    this.#reportIdle();
  }

  /** Resolves when no turn waits or runs, or when the pool ends. It has one caller. */
  whenIdle(): Promise<void> {
    return new Promise((resolve) => {
      this.#onIdle = resolve;
      this.#reportIdle();
    });
  }

  /** Fails the turns that wait, and all later ones. */
  close(error: Error): void {
    this.#end ??= error;
    while (this.waiting > 0) this.#next().fail(error);
    this.#reportIdle();
  }

  #dispatch(): void {
    if (this.#isDispatching) return; // a turn that is refused at once comes back from `begin`
    this.#isDispatching = true;
    while (this.waiting > 0) {
      const member = this.#takeFree();
      if (member === undefined) break;
      this.#next().begin(member);
    }
    this.#isDispatching = false;
  }

  #next(): Turn {
    return (this.#repeated.shift() ?? this.#fresh.shift()) as Turn; // the callers know that one waits
  }

  /** Takes the member with the fewest calls, if that one has room. */
  #takeFree(): Member | undefined {
    const members = this.#members;
    const first = this.#position;
    let best: Member | undefined;
    for (let step = 0; step < members.length && best?.calls !== 0; step++) {
      const position = (first + step) % members.length;
      const member = members[position];
      if (member === undefined || member.calls >= (best?.calls ?? this.#callsPerMember)) continue;
      best = member;
      this.#position = position + 1;
    }
    if (best === undefined) return undefined;
    best.calls++;
    this.#running++;
    return best;
  }

  #reportIdle(): void {
    if (this.#running + this.waiting === 0 || this.#end !== undefined) this.#onIdle?.();
  }
}
