/**
 * Shows how far long work has come, on the standard error.
 *
 * @module
 */

import { percent } from "../survey/number_formats.ts";
import type { Invocation } from "./command.ts";

/** Work that ends before the first update shows nothing. */
const [BAR_MS, NOTE_MS] = [200, 10_000];
const BAR_WIDTH = 24;

/** A bar that is redrawn in a window, and a note now and then everywhere else. */
export class Progress implements Disposable {
  readonly #invocation: Pick<Invocation, "terminal" | "output">;
  #shownAt: number;
  #isDrawn = false;

  constructor(invocation: Pick<Invocation, "terminal" | "output">) {
    this.#invocation = invocation;
    this.#shownAt = invocation.terminal.clock.now();
  }

  /** @param share From 0 to 1. Anything else means that the total is unknown. */
  show(text: string, share: number): void {
    const { terminal, output } = this.#invocation;
    const [columns, now] = [terminal.errorColumns?.(), terminal.clock.now()];
    if (now - this.#shownAt < (columns === undefined ? NOTE_MS : BAR_MS)) return;
    this.#shownAt = now;
    const isKnown = share >= 0 && share <= 1;
    const line = isKnown ? `${percent(share)}  ${text}` : text;
    if (columns === undefined) return output.note(line);
    const bar = isKnown
      ? `${"█".repeat(Math.round(share * BAR_WIDTH)).padEnd(BAR_WIDTH, "░")} `
      : "";
    terminal.writeError(`\r${(bar + line).slice(0, columns - 1)}\x1b[K`);
    this.#isDrawn = true;
  }

  [Symbol.dispose](): void {
    if (this.#isDrawn) this.#invocation.terminal.writeError("\r\x1b[K");
  }
}
