/** How reports write times, counts and lists. */

import { escapeControls } from "../../world/text_escaping.ts";

/** A time of the cluster: `1.250 s`. */
export function seconds(ms: number): string {
  return `${(ms / 1_000).toFixed(3)} s`;
}

/** A number with its noun: `1 seed`, `2 seeds`. */
export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}

/** The first lines of a list, and how many more there are. */
export function abridged(lines: readonly string[], most: number): readonly string[] {
  return lines.length > most
    ? [...lines.slice(0, most), `… and ${lines.length - most} more`]
    : lines;
}

/** Indented lines below a heading; nothing if there are no lines. */
export function section(heading: string, lines: readonly string[]): readonly string[] {
  return lines.length === 0
    ? []
    : [`\n${heading}:`, ...lines.map((line) => `  ${escapeControls(line)}`)];
}
