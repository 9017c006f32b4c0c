/** Warnings of code that has no logger, such as the client in a browser. */

/** Writes a warning to the console. */
export function warnOnConsole(message: string, ...details: unknown[]): void {
  // deno-lint-ignore no-console -- a logger would add its formats and levels to a page's bundle
  console.warn(`[pulsing] ${message}`, ...details);
}
