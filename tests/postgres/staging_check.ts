/**
 * Production and staging on one small PostgreSQL server, as `docs/storage.md` sets them up. The
 * instances and the commands are processes of the runtime that runs this check.
 */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";
import { ChildProcess, runtimeCommand } from "../../lib/testing/processes/child_process.ts";
import { asProgram, commandOn, type RunningCommand } from "../cli/running_command.ts";
import { eventually, runtime } from "../harness.ts";
import { group } from "../tools/check_groups.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";
import { isLong } from "../tools/test_length.ts";
import { PATIENT, storageAt } from "./nodes.ts";
import { PostgresProcess, urlOf, whyNoPostgres } from "./server.ts";

/** Other warnings, such as of a blocked event loop, come from a busy machine. */
const TROUBLE = /pulsing error|PostgreSQL|another cluster/;

/** The instances of one stage, and its shell. */
class Stage implements AsyncDisposable {
  readonly name: string;
  /** What all its instances have printed. */
  readonly lines: string[] = [];
  readonly #variables: Record<string, string>;
  readonly #instances: ChildProcess[] = [];
  #running = 0;

  constructor(name: string, url: string, schema: string) {
    this.name = name;
    this.#variables = {
      STAGE: name,
      PULSING_ADDR: "storage",
      PULSING_STORAGE: JSON.stringify(storageAt(url, { schema, maxConnections: 2 })),
      PULSING_JOIN_TIMEOUT_MS: `${PATIENT.timeoutMs}`,
    };
  }

  async add(): Promise<void> {
    const ready = Promise.withResolvers<void>();
    const child = new ChildProcess({
      command: await runtimeCommand(runtime),
      script: new URL("staging_app.ts", import.meta.url),
      env: { ...this.#variables, INSTANCE: `${this.#instances.length}` },
      onLine: (line) => line === "ready" ? ready.resolve() : this.lines.push(line),
    });
    this.#instances.push(child);
    this.#running++;
    void child.ended.then((how) => ready.reject(new Error(`${how}: ${this.lines.join("\n")}`)));
    await ready.promise;
  }

  async stopOldest(): Promise<void> {
    const oldest = this.#instances.at(-this.#running--)!;
    oldest.signal("SIGTERM");
    assert.equal(await oldest.ended, "with code 143", this.lines.join("\n"));
  }

  /** Runs a line of shell, in which `pulsing` is the command. */
  async shell(line: string): Promise<RunningCommand> {
    const script = `set -o pipefail; program=("$@"); pulsing() { "\${program[@]}" "$@"; }; ${line}`;
    return asProgram(["bash", "-c", script, "bash"], this.#variables)(await commandOn(runtime));
  }

  /** The rest of each line that begins with a word. */
  printed(word: string): string[] {
    const start = `${word} `;
    return this.lines.filter((line) => line.startsWith(start))
      .map((line) => line.slice(start.length));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#instances.map((child) => child[Symbol.asyncDispose]()));
  }
}

const check = group({ name: "postgres", whyNot: whyNoPostgres });

if (isLong) {
  check("production and staging share 20 connections, and no step", async () => {
    await using folder = await temporaryFolder();
    // Three of the connections are reserved for superusers.
    await using server = await PostgresProcess.start({ max_connections: 20 });
    await server.psql(
      "CREATE ROLE app LOGIN PASSWORD 'a'; GRANT CREATE ON DATABASE postgres TO app",
    );
    const url = urlOf(server.address, "app", "a");
    await using production = new Stage("production", url, "pulsing");
    await using staging = new Stage("staging", url, "staging");
    const stages = [production, staging];
    for (const _ of ["first", "second"]) await Promise.all(stages.map((stage) => stage.add()));

    for (const stage of stages) {
      await deploy(stage);
      await backUp(stage, `${folder.path}/${stage.name}.gz`);
      await approve(stage);
    }
    for (const stage of stages) await expectOwnSteps(stage);
    assert.doesNotMatch(server.log, /remaining connection slots|too many clients/);
    return stages.map((stage) => `${stage.name}: ${stage.printed("step").length} steps`).join(", ");
  });
}

/** Replaces one instance at a time. A command runs while there are three. */
async function deploy(stage: Stage): Promise<void> {
  for (const _ of ["first", "second"]) {
    await stage.add();
    const [{ nodes }] = await (await stage.shell("pulsing status --expect 3 --timeout 2m"))
      .values();
    assert.equal(nodes.filter(({ state }: { state: string }) => state === "alive").length, 3);
    await stage.stopOldest();
  }
}

/** Restores the backup too, to see whose runs it has. */
async function backUp(stage: Stage, path: string): Promise<void> {
  await (await stage.shell(`pulsing backup - --timeout 2m | gzip > ${path}`)).text();
  assert.ok(gunzipSync(readFileSync(path)).length > 0);
  const copy = `--storage sqlite:${path}.restored`;
  await (await stage.shell(`gunzip < ${path} | pulsing restore - ${copy}`)).text();
  const run = await (await stage.shell(`pulsing workflow refund large ${copy}`)).text();
  assert.match(run, /"waiting"/);
  assert.deepEqual(new Set(run.match(/production|staging/g)), new Set([stage.name]));
}

/** The run still waits, although that of the same id in the other stage may be approved. */
async function approve(stage: Stage): Promise<void> {
  assert.ok(!stage.printed("done").includes("large"));
  const send = "pulsing workflow refund large --send approval --value true --timeout 2m";
  await (await stage.shell(send)).text();
  await eventually(() => stage.printed("done").includes("large"), PATIENT);
}

/** The new instances still work. Each run of the stage took each step once, and in that stage. */
async function expectOwnSteps(stage: Stage): Promise<void> {
  const before = stage.printed("started").length;
  const hasStartedMore = (instance: number) =>
    stage.printed("started").slice(before).some((id) => id.startsWith(`${instance}-`));
  await eventually(() => hasStartedMore(2) && hasStartedMore(3), PATIENT);
  const ids = ["large", ...stage.printed("started")];
  await eventually(() => new Set(stage.printed("done")).isSupersetOf(new Set(ids)), PATIENT);
  const steps = stage.printed("step");
  assert.deepEqual(steps.filter((step) => !step.includes(` of ${stage.name} `)), []);
  assert.equal(new Set(steps).size, steps.length);
  for (const id of ids) {
    for (const name of ["check", "pay"]) {
      assert.ok(steps.includes(`${name} of ${stage.name} ${id}`));
    }
  }
  assert.deepEqual(stage.lines.filter((line) => TROUBLE.test(line)), []);
}
