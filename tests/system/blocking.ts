/** Blocks a thread as a long computation does, but leaves the cores to other tests. */

const NEVER_SET = new Int32Array(new SharedArrayBuffer(4));

/** Short waits in a loop, so that a runtime can end the thread where it can end any other loop. */
export function blockFor(ms: number): void {
  const end = performance.now() + ms;
  while (performance.now() < end) {
    Atomics.wait(NEVER_SET, 0, 0, Math.min(5, end - performance.now()));
  }
}
