/**
 * Tests the command line as processes, against a cluster of one Deno and one Bun process.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- a command-line tool

import assert from "node:assert/strict";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { printedBy, type Runtime } from "../../lib/testing/processes/child_process.ts";
import { readCommandLine, runTool } from "../tools/command_line.ts";
import { eventually } from "../harness.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";
import { shellLine } from "../tools/shell_line.ts";
import { PIPE_CHECKS } from "./pipe_checks.ts";
import { asProcess, commandOn, type Pulsing } from "./running_command.ts";
import { type Open, TERMINAL_CHECKS, Window } from "./terminal_checks.ts";
import { checkTroubles } from "./trouble_checks.ts";

const HELP = `deno task check cli [--short] [--only TEXT]

Runs each command on Deno and on Bun, with and without a passphrase, in a pipe and in tmux.

--short  with a passphrase: status in a pipe, top on a terminal, and the six troubles
--only   only the checks whose name matches this regular expression`;

const PASSPHRASE = "q3Vt9sXw-7Lr2-mBd8Kp5z";
const counts = { passed: 0, failed: 0 };
let wanted = /./;

await runTool(async (args) => {
  const { values } = readCommandLine(args, {
    short: { type: "boolean" },
    only: { type: "string" },
    help: { type: "boolean" },
  });
  if (values.help) return (console.log(HELP), 0);
  wanted = new RegExp(
    values.only ?? (values.short ? "^(status lists|top redraws|six troubles)" : "."),
  );
  for (const passphrase of values.short ? [PASSPHRASE] : ["", PASSPHRASE]) {
    for (const runtime of ["deno", "bun"] as const) await runOn(runtime, passphrase);
  }
  await Promise.all(
    (["deno", "bun"] as const).map((runtime) =>
      check(`six troubles of a cluster on ${runtime} are named`, () => checkTroubles(runtime))
    ),
  );
  console.log(`${counts.passed} passed, ${counts.failed} failed`);
  return counts.failed === 0 ? 0 : 1;
});

async function runOn(runtime: Runtime, PULSING_PASSPHRASE: string): Promise<void> {
  console.log(
    `== the command on ${runtime}, ${PULSING_PASSPHRASE ? "with" : "without"} a passphrase`,
  );
  await using folder = await temporaryFolder();
  const node = "run tests/cli/desk.ts --addr 127.0.0.1:0 --timeout 1m";
  await using one = (await asProcess("deno", { PULSING_PASSPHRASE, PULSING_SEEDS: "" }))(node);
  const env = { PULSING_PASSPHRASE, PULSING_SEEDS: (await one.value()).addr };
  await using two = (await asProcess("bun", env))(node);
  const addrs = [env.PULSING_SEEDS, (await two.value()).addr];
  const pulsing = await asProcess(runtime, env);
  for (const [name, run] of Object.entries(PIPE_CHECKS)) {
    await check(name, () => run(pulsing, addrs));
  }

  const line = shellLine(await commandOn(runtime));
  const open: Open = (args, columns = 120, more = {}) =>
    new Window(folder.path, { ...env, ...more }, `${line} ${args}`, columns);
  if (await printedBy("tmux", ["-V"]) === undefined) {
    console.log("SKIP  ALL TERMINAL TESTS: install tmux");
  } else {for (const [name, run] of Object.entries(TERMINAL_CHECKS)) {
      await check(name, () => run(open));
    }}

  await check("a wrong passphrase is refused, and a file comes before the variable", async () => {
    const [file, wrong] = [join(folder.path, "secret"), { env: { PULSING_PASSPHRASE: "another" } }];
    await pulsing("status", wrong).error(6);
    await writeFile(file, `${PULSING_PASSPHRASE}\n`);
    await pulsing(["status", "--passphrase-file", file], wrong).values(PULSING_PASSPHRASE ? 0 : 2);
  });
  await check(
    "run --watch survives a broken file, and each node leaves",
    () => checkWatch(pulsing, folder.path),
  );
  await check("status fails after a node was killed", async () => {
    two.signal("SIGKILL");
    await two.code;
    const [{ problems }] = await pulsing("status").values(1);
    assert.ok(problems[0].startsWith(`${addrs[1]} is `), problems[0]);
  });
}

async function checkWatch(pulsing: Pulsing, folder: string): Promise<void> {
  const [main, part] = [join(folder, "main.ts"), join(folder, "inner", "part.ts")];
  await mkdir(join(folder, "inner"));
  await writeFile(part, "export const word = 'one';");
  await writeFile(
    main,
    `import { remote } from "${new URL("../../mod.ts", import.meta.url)}";
    import { word } from "./inner/part.ts";
    export const Sign = remote(class Sign { read() { return word; } });`,
  );
  await using watcher = pulsing(["run", main, "--watch"]);
  await watcher.value(0);
  assert.deepEqual(await pulsing("call sign read --wait 30s").values(), ["one"]);
  await writeFile(part, "export const = ;");
  await watcher.noted("The node has ended");
  await writeFile(part, "export const word = 'two';");
  await watcher.value(1);
  assert.deepEqual(await pulsing("call sign read --wait 30s").values(), ["two"]);
  watcher.signal("SIGKILL");
  await eventually(async () => {
    const { nodes } = await pulsing("status").value();
    return nodes.map(({ state }: { state: string }) => state).join() ===
      "alive,alive";
  });
}

async function check(name: string, run: () => Promise<void>): Promise<void> {
  if (!wanted.test(name)) return;
  const failure = await run().then(() => undefined, (error) => `FAIL  ${name}: ${error.stack}`);
  counts[failure ? "failed" : "passed"]++;
  console.log(failure ?? `OK    ${name}`);
}
