/**
 * Tells the changes of a call from those that other code makes while the call waits.
 *
 * Code runs in stretches between two awaits. What changes in a stretch in which the call uses
 * `this.state` is the call's own. Any other change has come through a part that was kept.
 *
 * @module
 */

import { inMicrotask } from "../../world/microtask.ts";
import type { Snapshot } from "./change_check.ts";
import type { WorkingState } from "./working_state.ts";

/** The values of the state, times the stretches, that are followed in one call: about 1 ms. */
const MAX_VALUES = 8_192;

/** Follows one call from its first wait on. */
export class ChangeOrigin {
  readonly #state: WorkingState;
  #committed: Snapshot;
  /** The state at the end of the call's last stretch. */
  #own: Snapshot;
  #isOwn = true;
  #valuesLeft = MAX_VALUES;
  #isInStretch = false;

  constructor(state: WorkingState) {
    this.#state = state;
    this.#own = this.#committed = state.snapshot;
  }

  /** Whether all changes since the last commit are surely the call's. Compares between stretches. */
  isOwn(): boolean {
    return this.#isOwn = this.#isFollowing() &&
      (this.#isInStretch || this.#own.surelyMatches(this.#state.value));
  }

  /** The call uses `this.state`. */
  onUse(): void {
    if (this.#isInStretch || !this.isOwn()) return;
    this.#isInStretch = true;
    inMicrotask(() => this.endStretch());
  }

  endStretch(): void {
    this.#isInStretch = false;
    if (!this.#isFollowing()) return;
    try {
      if ((this.#valuesLeft -= this.#own.size) < 0) this.#isOwn = false;
      else this.#own = this.#state.draft();
    } catch {
      this.#isOwn = false; // a getter in the state throws
    }
  }

  /** Begins anew after a commit, since what is stored is not undone. */
  #isFollowing(): boolean {
    const { snapshot } = this.#state;
    if (snapshot !== this.#committed && this.#valuesLeft >= 0) {
      this.#own = this.#committed = snapshot;
      this.#isOwn = true;
    }
    return this.#isOwn;
  }
}
