/** Shows in a terminal what the agents of a run are doing. It needs only the output of runs. */

import process from "node:process";
import { clearScreenDown, moveCursor } from "node:readline";
import type * as pul from "@pulsing/core";
import type { UIMessageChunk } from "ai";
import { Researcher } from "./service.ts";

interface Row {
  state: "queued" | "working" | "done" | "failed" | "cancelled";
  activity: string;
}

const MARKS = { queued: "·", working: "▸", done: "✓", failed: "✗", cancelled: "–" };

/** Blanks control characters, with which a user's or a model's text could command the terminal. */
export function printable(line: string): string {
  return line.replace(/\p{Cc}/gu, " ");
}

/** Resolves when the run has ended. */
export async function showProgress(run: pul.WorkflowRun): Promise<void> {
  const rows = new Map<string, Row>();
  const screen = new Screen();
  const readers: Promise<void>[] = [];
  for await (const event of run.output()) {
    if (event.kind !== "child") continue;
    const row = rows.get(event.step) ?? { state: "queued", activity: "" };
    rows.set(event.step, row);
    if (event.state === "started") readers.push(follow(event.id, row, () => screen.draw(rows)));
    else row.state = event.state;
    screen.draw(rows);
  }
  await Promise.all(readers);
}

/** Keeps the row of one agent up to date. */
async function follow(id: pul.EntityKey, row: Row, onChange: () => void): Promise<void> {
  try {
    for await (const event of Researcher.at(id).output<UIMessageChunk>()) {
      if (event.kind !== "item") continue;
      const chunk = event.value;
      if (row.state === "queued") row.state = "working";
      if (chunk.type === "text-delta") row.activity = chunk.delta;
      if (chunk.type === "tool-input-available") {
        row.activity = `${chunk.toolName} ${JSON.stringify(chunk.input)}`;
      }
      onChange();
    }
  } catch (error) {
    row.activity = String(error);
  }
}

/** Redraws a table in a terminal. In a pipe it prints a line whenever the counts change. */
class Screen {
  #height = 0;
  #counts = "";

  draw(rows: Map<string, Row>): void {
    const { stdout } = process;
    const counts = countsOf([...rows.values()]);
    if (!stdout.isTTY) {
      if (counts !== this.#counts) console.log(counts);
      this.#counts = counts;
      return;
    }
    const table = [...rows].map(([name, { state, activity }]) =>
      `${MARKS[state]} ${name.padEnd(7)} ${activity}`
    );
    const lines = [counts, ...table].slice(0, stdout.rows - 1);
    moveCursor(stdout, 0, -this.#height);
    clearScreenDown(stdout);
    for (const line of lines) {
      console.log(printable(line).slice(0, stdout.columns - 1));
    }
    this.#height = lines.length;
  }
}

function countsOf(rows: Row[]): string {
  return Object.keys(MARKS)
    .map((state) => ({ state, count: rows.filter((row) => row.state === state).length }))
    .filter(({ count }) => count > 0)
    .map(({ state, count }) => `${count} ${state}`)
    .join(", ");
}
