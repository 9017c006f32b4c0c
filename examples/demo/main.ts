/**
 * Agents stream their answers from three processes. One is killed, and every answer is complete.
 *
 * @module
 */

import * as pul from "@pulsing/core";
import { ProcessCluster } from "@pulsing/core/testing";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Board, type Span } from "./board.ts";
import { type Check, checksOf, type FinishedStep, type Reading } from "./checks.ts";
import { pictureOf } from "./picture.ts";
import { SCRIPT, type Token, tokensOf } from "./script.ts";
import { type Note, Witness } from "./witness.ts";

const HELP = `deno task demo [--help] [--picture FILE]

Six agents plan, search and stream an answer, as workflows on three processes. The busiest process
is killed in mid-answer. Then the demo verifies that every run finished, that no finished step ran
again, and that no token was lost or doubled. It exits with 1 if not. The model is a script.

  --picture FILE  also draw the output as SVG

The picture in the README is made by: deno task demo --picture docs/images/demo.svg`;

const STEPS = ["plan", "search", "answer"];
const FRAME_MS = 50;
/** Only ends a demo that hangs. */
const PATIENCE_MS = 180_000;

const board = new Board();
const readings: Reading[] = Object.entries(SCRIPT).map(([user, [question]]) => (
  { user, question, expected: tokensOf(question), tokens: [], indexes: [] }
));

/**
 * Repeats a call until it succeeds. On a busy machine a process can stall until it is declared dead,
 * and the calls that are on their way to it fail.
 */
async function persist<T>(cluster: ProcessCluster, call: () => Promise<T>): Promise<T> {
  const attempt = async () => ({ value: await call() });
  const { value } = await cluster.until(attempt, { withinMs: PATIENCE_MS, what: String(call) });
  return value;
}

function runOf({ system }: ProcessCluster, user: string): pul.WorkflowRun {
  return pul.workflow("agent").at(user, { system });
}

/** Starts a run and reads its answer, as a chat page would. */
async function ask(cluster: ProcessCluster, reading: Reading): Promise<void> {
  const run = runOf(cluster, reading.user);
  await persist(cluster, () => run.start(reading.question)); // a second start does nothing
  await persist(cluster, () => read(run, reading));
  reading.result = String(await persist(cluster, () => run.result()));
}

/** Nothing here handles a crash: if the stream broke and began anew, the checks would fail. */
async function read(run: pul.WorkflowRun, reading: Reading): Promise<void> {
  for await (const event of run.output<Token>()) {
    reading.indexes.push(event.index);
    if (event.kind === "item") reading.tokens.push(event.value);
    else {
      tell("yellow", `${reading.user}'s answer begins again; plan and search are not repeated`);
      reading.tokens = [];
    }
  }
}

/** Waits until a run has begun to answer, and returns the steps that it has stored as done. */
async function finishedSteps(cluster: ProcessCluster, reading: Reading): Promise<FinishedStep[]> {
  const { user } = reading;
  await cluster.until(() => reading.tokens.length > 0, { withinMs: PATIENCE_MS });
  const { steps } = await persist(cluster, () => runOf(cluster, user).status());
  const done = steps.filter(({ state }) => state === "done");
  return done.map(({ name, history }) => ({ user, step: name, attempts: history.length }));
}

/** Kills the process that writes the most answers. Returns the steps that had finished before. */
async function killBusiest(cluster: ProcessCluster, witness: Witness): Promise<FinishedStep[]> {
  const finished = await Promise.all(readings.map((one) => finishedSteps(cluster, one)));
  const isHalfWay = ({ tokens, expected }: Reading) => tokens.length >= expected.length / 2;
  await cluster.until(() => readings.every(isHalfWay), { withinMs: PATIENCE_MS });
  const { index, pid, users } = cluster.nodes.map(({ index, pid }) => {
    const served = readings.filter(({ tokens }) => tokens.at(-1)?.pid === pid);
    return { index, pid, users: served.map(({ user }) => user) };
  }).reduce((one, other) => other.users.length > one.users.length ? other : one);
  tell("red", `kill -9 ${pid}: process ${index + 1} was answering ${users.join(", ")}`);
  const killedAt = performance.now();
  await cluster.kill(index);
  witness.note({ event: "killed" });
  await Promise.all(users.map((user) => persist(cluster, () => runOf(cluster, user).status())));
  const seconds = ((performance.now() - killedAt) / 1_000).toFixed(1);
  tell("yellow", `after ${seconds} s, other processes answer calls to those runs`);
  return finished.flat();
}

function lastBegun(notes: readonly Note[], user: string): Note | undefined {
  return notes.findLast((note) => note.user === user && note.event === "begun");
}

function rowsOf(cluster: ProcessCluster, notes: readonly Note[]): Span[][] {
  const rows = readings.flatMap(({ user, question, tokens, result }): Span[][] => {
    const last = lastBegun(notes, user);
    const node = cluster.nodes.find(({ pid }) => pid === last?.pid);
    const isLost = node?.state !== "running";
    const steps = STEPS.map((step): Span => {
      const own = notes.filter((note) => note.user === user && note.step === step);
      if (own.some(({ event }) => event === "finished")) return ["green", `✓ ${step}  `];
      if (own.length === 0) return ["dim", `· ${step}  `];
      return isLost ? ["red", `✗ ${step}  `] : ["cyan", `● ${step}  `];
    });
    const answer = tokens.map(({ text }) => text).join("");
    const place = node ? `process ${node.index + 1}${isLost ? " is dead" : ""}` : "";
    return [
      [["bold", `${user}  ${question}`.padEnd(31)], ...steps, [isLost ? "red" : "dim", place]],
      [[isLost ? "dim" : "plain", `     ${answer}`], ["cyan", result ? "" : "▍"]],
    ];
  });
  return [[], ...rows, []];
}

function tell(style: Span[0], text: string): void {
  board.say(["dim", `${(performance.now() / 1_000).toFixed(1).padStart(5)} s  `], [style, text]);
}

async function demonstrate(folder: string): Promise<Check[]> {
  const witness = new Witness(folder);
  tell("plain", "starting three processes that share one SQLite file");
  await using cluster = await ProcessCluster.start({
    script: new URL("./agent.ts", import.meta.url),
    runtimes: ["deno", "deno", "deno"],
    args: [folder],
    system: { logger: pul.silentLogger },
    startTimeoutMs: PATIENCE_MS,
  });
  await persist(cluster, () => runOf(cluster, "any").status()); // the storage is open
  tell("plain", `${readings.length} agents plan, search and answer; their model is a script`);
  const runs = readings.map((reading) => ask(cluster, reading));
  const killing = killBusiest(cluster, witness);
  const end = Promise.all([...runs, killing]);
  for (let isOver = false; !isOver;) {
    isOver = await Promise.race([end.then(() => true), sleep(FRAME_MS, false)]);
    board.show(rowsOf(cluster, witness.notes()));
  }
  tell("plain", "all answers have arrived");
  board.finish();
  return checksOf(readings, await killing, witness.notes());
}

const [argument, picture, ...others] = process.argv.slice(2);
const wantsPicture = argument === "--picture" && picture !== undefined && others.length === 0;
if (argument !== undefined && !wantsPicture) {
  board.say(["plain", HELP]);
  process.exitCode = argument === "--help" || argument === "-h" ? 0 : 2;
} else {
  const folder = mkdtempSync(join(tmpdir(), "pulsing-demo-"));
  process.on("exit", () => rmSync(folder, { recursive: true, force: true, maxRetries: 3 }));
  process.on("SIGINT", () => process.exit(130));
  const checks = await demonstrate(folder);
  for (const { claim, figures, faults } of checks) {
    if (faults.length === 0) board.say(["green", `✓ ${claim}`], ["dim", ` (${figures})`]);
    else board.say(["red", `✗ expected that ${claim}, but see ${faults.join(", ")}`]);
  }
  if (wantsPicture) writeFileSync(picture, pictureOf(board.lines));
  process.exitCode = checks.some(({ faults }) => faults.length > 0) ? 1 : 0;
}
