/**
 * Repeats the check of an open stream of the gateway, so that a user who has lost the right to read
 * it stops reading.
 *
 * Each stream has its own timer, and its first interval is shortened at random. A page opens its
 * streams together, and would otherwise have all of them checked in the same moment.
 *
 * @module
 */

import { PulsingTimeoutError } from "../../base/errors.ts";
import type { Timer } from "../../base/platform/clock.ts";
import { randomFraction } from "../../base/platform/random.ts";
import type { GatewayState } from "./gateway_state.ts";

/** The stream that is checked. */
export interface Rechecked {
  check(): Promise<void>;
  /** A check has failed, or has not ended within `callTimeoutMs`. It was the last one. */
  onFailed(error: unknown): void;
}

/** Checks one stream at least every `reidentifyMs`, one check at a time, until it is stopped. */
export class Rechecks {
  readonly #gatewayState: GatewayState;
  readonly #stream: Rechecked;
  /** Begins the next check, or fails the one that runs. */
  #timer: Timer | undefined = undefined;
  #running: Promise<void> | undefined = undefined;
  #isDue = false;
  #isStopped = false;

  constructor(gatewayState: GatewayState, stream: Rechecked) {
    this.#gatewayState = gatewayState;
    this.#stream = stream;
    const { settings: { limits }, resources: { random }, atEnd } = gatewayState;
    this.#setTimer(() => this.checkNow(), limits.reidentifyMs * (1 - randomFraction(random) / 2));
    atEnd.add(this.stop);
  }

  /** Checks at once, or right after the check that runs. Never rejects. */
  checkNow(): Promise<void> {
    this.#isDue = true;
    this.#running ??= this.#checkWhileDue().catch((error) => this.#fail(error));
    return this.#running;
  }

  /** Ends the checks. Idempotent. */
  readonly stop = (): void => {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.#gatewayState.atEnd.delete(this.stop);
  };

  async #checkWhileDue(): Promise<void> {
    const { settings: { limits: { callTimeoutMs, reidentifyMs } }, resources: { clock } } =
      this.#gatewayState;
    while (this.#isDue && !this.#isStopped) {
      this.#isDue = false;
      const nextAt = clock.now() + reidentifyMs;
      await new Promise<void>((resolve, reject) => {
        const onTimeout = () => reject(new PulsingTimeoutError("allow", callTimeoutMs));
        this.#setTimer(onTimeout, callTimeoutMs);
        this.#stream.check().then(resolve, reject);
      });
      this.#setTimer(() => this.checkNow(), nextAt - clock.now());
    }
    this.#running = undefined;
  }

  #fail(error: unknown): void {
    if (this.#isStopped) return;
    this.stop();
    this.#stream.onFailed(error);
  }

  #setTimer(callback: () => void, delayMs: number): void {
    this.#timer?.cancel();
    if (this.#isStopped) return;
    this.#timer = this.#gatewayState.resources.clock.setTimer(callback, delayMs);
  }
}
