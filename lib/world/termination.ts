/**
 * Lets work finish when the process is asked to end by a signal.
 *
 * This is the only file of the published code that handles signals. It is imported when it is
 * needed.
 *
 * @module
 */

import process from "node:process";

/** The signals, with the exit codes that shells report for processes which they have ended. */
const EXIT_CODES = { SIGTERM: 143, SIGINT: 130 } as const;

type Signal = keyof typeof EXIT_CODES;

/**
 * Signals within this many milliseconds of the first one count as the same request.
 *
 * A launcher may send a signal both to a process and to its process group, and `npx` and
 * `deno task` pass on a Ctrl+C that the terminal has sent to the process as well.
 */
const SAME_REQUEST_MS = 100;

/** Work that is done before the process ends. */
export interface LastWork {
  /** Must not reject. */
  run(): Promise<void>;
  /**
   * Which signals start the work, and whether the process ends afterwards.
   *
   * - `"always"`: SIGTERM and Ctrl+C begin it, and the process ends after it. A second signal ends
   *   the process at once.
   * - `"unless-handled"`: only SIGTERM begins it. If the program has its own handler for the signal,
   *   that one has to end the process.
   */
  readonly ends: "always" | "unless-handled";
}

const works = new Set<LastWork>();
const listeners = new Map<Signal, () => void>();
/** When the first signal came, in monotonic milliseconds. */
let firstAt: number | undefined;

/**
 * Adds work that is done when the process gets a signal. Listening keeps no process alive.
 *
 * @returns Removes the work when it is disposed.
 */
export function beforeTermination(work: LastWork): Disposable {
  works.add(work);
  listen();
  return {
    [Symbol.dispose]: () => {
      works.delete(work);
      listen();
    },
  };
}

/**
 * Listens to the signals that have work. Once a signal has arrived, the listeners stay in place.
 */
function listen(): void {
  if (firstAt !== undefined) return;
  for (const signal of ["SIGTERM", "SIGINT"] as const) {
    const listener = listeners.get(signal);
    const isNeeded = worksFor(signal).length > 0;
    if (isNeeded === (listener !== undefined)) continue;
    if (listener === undefined) {
      const onSignal = () => handle(signal);
      listeners.set(signal, onSignal);
      process.on(signal, onSignal);
    } else {
      listeners.delete(signal);
      process.off(signal, listener);
    }
  }
}

function worksFor(signal: Signal): readonly LastWork[] {
  return [...works].filter(({ ends }) => signal === "SIGTERM" || ends === "always");
}

function handle(signal: Signal): void {
  const code = EXIT_CODES[signal];
  const now = performance.now();
  const begun = worksFor(signal);
  const mustEnd = begun.some(({ ends }) => ends === "always");
  if (firstAt !== undefined) {
    if (mustEnd && now - firstAt >= SAME_REQUEST_MS) process.exit(code);
    return;
  }
  firstAt = now;
  const isHandled = process.listenerCount(signal) > 1;
  void Promise.all(begun.map((work) => work.run())).then(() => {
    if (mustEnd || !isHandled) process.exit(code);
    firstAt = undefined;
    listen();
  });
}
