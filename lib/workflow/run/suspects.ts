/**
 * Keeps a step that kills its process from using up the attempts of the steps beside it.
 *
 * All steps that have died with a process are suspects. After one death they run together, since a
 * crash is rarely their fault. After two, and for its last attempt, a suspect runs apart from all
 * other suspects of its node. An innocent one then ends, and the guilty one dies alone.
 *
 * @module
 */

import type { ServiceHost } from "../../system/services/service_host.ts";
import type { Clock, Timer } from "../../world/clock.ts";
import { inMicrotask } from "../../world/microtask.ts";

/** How long a suspect keeps others waiting at most. */
const WATCH_MS = 30_000;

interface Suspect {
  readonly isAlone: boolean;
  readonly begin: () => void;
}

/** The suspects of one node, of all its workflows. They begin in the order of their arrival. */
export class Suspects {
  readonly #clock: Clock;
  readonly #waiting = new Set<Suspect>();
  readonly #running = new Map<Suspect, Timer>();

  constructor({ clock }: ServiceHost) {
    this.#clock = clock;
  }

  /**
   * Calls `begin` when it is the turn of a suspect, perhaps at once.
   *
   * @returns To be called when the attempt has ended, or is no longer wanted.
   */
  enter(suspect: Suspect): () => void {
    this.#waiting.add(suspect);
    this.#admit();
    return () => this.#leave(suspect);
  }

  #leave(suspect: Suspect): void {
    this.#running.get(suspect)?.cancel();
    this.#running.delete(suspect);
    this.#waiting.delete(suspect);
    inMicrotask(() => this.#admit()); // its run may be ending, and the next one with it
  }

  #admit(): void {
    for (const next of this.#waiting) {
      const [running] = this.#running.keys();
      if (running !== undefined && (running.isAlone || next.isAlone)) return;
      this.#waiting.delete(next);
      this.#running.set(next, this.#clock.setTimer(() => this.#leave(next), WATCH_MS));
      next.begin();
    }
  }
}
