/**
 * The results of the comparison as text.
 *
 * @module
 */

import type { Phase, Results, Sample } from "./rounds.ts";
import type { PeerRow } from "./rows.ts";

const PHASES: readonly Phase[] = ["first", "settled"];

/** Has a line for each contestant of a row, with the medians of its rounds. */
export function rowTable(title: string, row: PeerRow, results: Results): string {
  const columns = ["rate/s", "p50 µs", "p99 µs", "CPU µs", "Pulsing / it"];
  const head = [title, ...PHASES.flatMap((phase) => [`${phase}:`, ...columns])];
  const lines = Object.keys(results).map((name) => [
    `  ${name}`,
    ...PHASES.flatMap((phase) => {
      const of = (read: (sample: Sample) => number) => figure(medianOf(results, name, phase, read));
      return [
        "",
        of(({ rate }) => rate),
        of(({ p50Ms = NaN }) => p50Ms * 1_000),
        of(({ p99Ms = NaN }) => p99Ms * 1_000),
        of(({ cpuMs }) => cpuMs * 1_000 || NaN),
        name === "pulsing" ? "" : ratioWithRange(ratios(row, results, name, phase)),
      ];
    }),
  ]);
  return aligned([head, ...lines]).map((cells) => cells.join("  ").trimEnd()).join("\n");
}

/** The Markdown table of `docs/measurements.md`. Each cell has the first second, then the settled. */
export function summaryTable(title: string, rows: ReadonlyMap<PeerRow, Results>): string {
  const head = [title, "Pulsing", "best peer", "its result", "ratio to it", "ratio to the control"];
  const lines = [...rows].map(([row, results]) => {
    const both = (cell: (phase: Phase) => string) => PHASES.map(cell).join(" → ");
    const ratioTo = (name: string) => (phase: Phase) => median(ratios(row, results, name, phase));
    const result = (name = "") =>
      name in results ? both((phase) => resultOf(row, results, name, phase)) : "";
    const ratio = (name = "") =>
      name in results ? both((phase) => ratioTo(name)(phase).toFixed(2)) : "";
    const [best] = row.others.filter((name) => name !== "control" && name in results)
      .sort((one, other) => ratioTo(one)("settled") - ratioTo(other)("settled"));
    const name = row.isPaced ? `${row.title}: p50 / p99 in µs` : row.title;
    return [name, result("pulsing"), best ?? "", result(best), ratio(best), ratio("control")];
  });
  const table = aligned([head, head.map(() => "---"), ...lines]);
  return table.map((cells) => `| ${cells.join(" | ")} |`).join("\n");
}

function resultOf(row: PeerRow, results: Results, name: string, phase: Phase): string {
  const of = (read: (sample: Sample) => number) => figure(medianOf(results, name, phase, read));
  if (!row.isPaced) return of(({ rate }) => rate / 1_000);
  return `${of(({ p50Ms = NaN }) => p50Ms * 1_000)} / ${of(({ p99Ms = NaN }) => p99Ms * 1_000)}`;
}

/** How many times as fast as a contestant Pulsing was in each round. */
function ratios(row: PeerRow, results: Results, name: string, phase: Phase): number[] {
  const speed = (sample?: Sample) => row.isPaced ? 1 / (sample?.p50Ms ?? NaN) : sample?.rate ?? NaN;
  return (results[name] ?? []).map((round, index) =>
    speed(results.pulsing?.[index]?.[phase]) / speed(round[phase])
  );
}

function ratioWithRange(values: readonly number[]): string {
  const range = ` (${Math.min(...values).toFixed(2)}-${Math.max(...values).toFixed(2)})`;
  return median(values).toFixed(2) + (values.length > 1 ? range : "");
}

function medianOf(results: Results, name: string, phase: Phase, read: (one: Sample) => number) {
  return median((results[name] ?? []).map((round) => read(round[phase])));
}

function median(values: readonly number[]): number {
  const sorted = values.toSorted((one, other) => one - other);
  return ((sorted[(sorted.length - 1) >> 1] ?? NaN) + (sorted[sorted.length >> 1] ?? NaN)) / 2;
}

function figure(value: number): string {
  if (Number.isNaN(value)) return "";
  return value.toLocaleString("en", { maximumSignificantDigits: 3 }).replaceAll(",", " ");
}

function aligned(lines: readonly (readonly string[])[]): string[][] {
  const width = (column: number) => Math.max(...lines.map((cells) => cells[column]?.length ?? 0));
  return lines.map((cells) =>
    cells.map((cell, column) => column === 0 ? cell.padEnd(width(0)) : cell.padStart(width(column)))
  );
}
