/** Follows docs/tutorial.md in an empty folder, on the runtime that runs this file. */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { delimiter, dirname, join } from "node:path";
import process from "node:process";
import { pathToFileURL } from "node:url";
import config from "../../../deno.json" with { type: "json" };
import { runtimeCommand } from "../../../lib/testing/processes/child_process.ts";
import { eventually, runtime, skip, test } from "../../harness.ts";
import { ROOT } from "../../tools/source_file.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import { isLong } from "../../tools/test_length.ts";
import { freePort } from "../../transports/loopback.ts";
import { SupportModel } from "./support_model.ts";
import { isShown, type Step, stepsOf } from "./steps.ts";

const PAGE = readFileSync(`${ROOT}docs/tutorial.md`, "utf8");

const CHROMIUM = process.env.PULSING_TEST_CHROMIUM ??
  (process.env.PATH ?? "").split(delimiter)
    .flatMap((folder) =>
      ["chromium", "chromium-browser", "google-chrome"].map((name) => join(folder, name))
    )
    .find(existsSync);

if (CHROMIUM === undefined) skip("the tutorial's page works in a browser", "install Chromium");

test("each step of the tutorial prints what the page shows", async () => {
  await using folder = await temporaryFolder();
  link(folder.path);
  await using reader = new Reader(folder.path);
  const steps = stepsOf(PAGE.replaceAll("7700", String(await freePort())));
  assert.equal(new Set(steps.map(({ kind }) => kind)).size, 4);
  for (const step of steps) await reader.follow(step);
  if (isLong && runtime === "deno") {
    await reader.follow({ kind: "run", deno: "deno check -q", bun: "", shown: "" });
  }
}, { timeoutMs: 600_000 });

// `deno test --doc` cannot run this one, because a worker has to import it from a file.
test("the program of docs/workers.md prints what its comment says", async () => {
  const page = readFileSync(`${ROOT}docs/workers.md`, "utf8");
  const [, text = "", shown = ""] = /^```ts ignore\s+([^]*?\/\/ (\d+)[^]*?)^```/m.exec(page) ?? [];
  await using folder = await temporaryFolder();
  link(folder.path);
  await using reader = new Reader(folder.path);
  await reader.follow({ kind: "save", name: "main.ts", text });
  await reader.follow({ kind: "run", deno: "deno run -R main.ts", bun: "bun main.ts", shown });
});

test("the README's client reads a stream from the actor of its server", async () => {
  const page = readFileSync(`${ROOT}README.md`, "utf8").replaceAll("7700", `${await freePort()}`);
  const [server = "", client = ""] = programsOf(page);
  await using folder = await temporaryFolder();
  if (runtime === "bun") link(folder.path);
  else {
    writeFileSync(join(folder.path, "deno.json"), JSON.stringify({ links: [ROOT] }));
    copyFileSync(join(ROOT, "deno.lock"), join(folder.path, "deno.lock"));
  }
  await using reader = new Reader(folder.path);
  for (const [name, code] of Object.entries({ "server.ts": server, "client.ts": client })) {
    const text = runtime === "bun" ? code.replace("jsr:", "") : code;
    const said = /\/\/ (Hello .*)/.exec(code)![1]!;
    const shown = code === client ? said.replaceAll(" ", "\n") : said;
    await reader.follow({ kind: "save", name, text });
    await reader.follow({ kind: "run", deno: `deno run -A ${name}`, bun: `bun ${name}`, shown });
  }
  if (isLong && runtime === "deno") {
    await reader.follow({ kind: "run", deno: "deno check -q", bun: "", shown: "" });
  }
}, { timeoutMs: 240_000 });

// Nor this one, which would leave its storage in the checkout.
test("the README's agent calls its tool, and the next process continues the chat", async () => {
  const page = readFileSync(`${ROOT}README.md`, "utf8");
  const code = programsOf(page).at(-1)!;
  await using model = await SupportModel.start();
  await using folder = await temporaryFolder();
  link(folder.path, ["ai", "@ai-sdk/openai-compatible", "zod"]);
  await using reader = new Reader(folder.path);
  const text = code.replace("127.0.0.1:11434", model.address);
  await reader.follow({ kind: "save", name: "main.ts", text });
  for (const questions of [1, 2]) {
    const shown = `Answer ${questions}: Order 17 has shipped`;
    await reader.follow({ kind: "run", deno: "deno run -A main.ts", bun: "bun main.ts", shown });
    assert.equal(model.requests, 2 * questions);
  }
  assert.ok(page.trimEnd().split("\n").length <= 150, "the README is short");
}, { timeoutMs: 120_000 });

test("isShown notices other output, and warnings that the page does not show", () => {
  const [quiet, warned] = [{ stdout: "a\nb\n", stderr: "" }, { stdout: "a", stderr: "pulsing x" }];
  assert.ok(isShown(quiet, "a\nb") && isShown(quiet, "…\nb") && isShown(warned, "pulsing …\na"));
  assert.ok(!isShown(quiet, "b") && !isShown(quiet, "…\na") && !isShown(warned, "a"));
});

function programsOf(page: string): string[] {
  return [...page.matchAll(/^```ts ignore\s+([^]*?)^```/gm)].map(([, code]) => code!);
}

/** Does what a reader does, in two terminals: one for the server, and one for everything else. */
class Reader implements AsyncDisposable {
  readonly #folder: string;
  #server: ReturnType<typeof start> | undefined;

  constructor(folder: string) {
    this.#folder = folder;
  }

  async follow(step: Step): Promise<void> {
    switch (step.kind) {
      case "save":
        return writeFileSync(join(this.#folder, step.name), step.text);
      case "interrupt":
        process.kill(this.#server!.child.pid!, "SIGINT"); // after `child.kill`, Deno reports no code

        // Windows has no signals, and ends the process without its shutdown.
        assert.ok(await this.#server!.ended === 130 || process.platform === "win32");
        return assert.equal(this.#server!.printed.stderr, "");
      case "run":
        return await this.#run(step[runtime].split(" ").slice(1), step.shown);
      case "browse": {
        if (CHROMIUM === undefined) return;
        const { command, args } = await runtimeCommand("deno");
        const script = [...args, "-q", "tests/e2e/tutorial/browser_script.ts"];
        const tab = start(command, [...script, CHROMIUM, step.url, step.typed, step.shown], ROOT);
        await tab.ended;
        return assert.equal(tab.printed.stdout.trim(), step.shown, tab.printed.stderr);
      }
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server?.child.kill("SIGKILL");
    await this.#server?.ended;
  }

  async #run(args: readonly string[], shown: string): Promise<void> {
    const run = start(process.execPath, args, this.#folder);
    const diagnosis = () => `${args.join(" ")}\n${run.printed.stdout}${run.printed.stderr}`;
    if (args.includes("server.ts")) {
      this.#server = run;
      const isOver = () => run.printed.stdout.endsWith("\n") || run.child.exitCode !== null;
      await eventually(isOver, { timeoutMs: 120_000 });
    } else assert.equal(await run.ended, 0, diagnosis());
    assert.ok(isShown(run.printed, shown), diagnosis());
  }
}

function start(command: string, args: readonly string[], cwd: string) {
  const env = { ...process.env, NO_COLOR: "1", DENO_NO_UPDATE_CHECK: "1" };
  const child = spawn(command, args, { cwd, env, stdio: ["ignore", "pipe", "pipe"] });
  const printed = { stdout: "", stderr: "" };
  child.stdout.setEncoding("utf8").on("data", (text) => printed.stdout += text);
  child.stderr.setEncoding("utf8").on("data", (text) => {
    // Deno reports what it fetches into its cache, and when it waits for that cache.
    printed.stderr += text.replaceAll(/^(Download|Blocking) .*\n/gm, "");
  });
  return { child, printed, ended: once(child, "close").then(([code]) => code) };
}

/** Takes the place of the install command: makes the package's name lead to this checkout. */
function link(folder: string, packages: readonly string[] = []): void {
  if (runtime === "bun") {
    for (const name of packages) {
      const target = join(folder, "node_modules", name);
      mkdirSync(dirname(target), { recursive: true });
      symlinkSync(join(ROOT, "node_modules", name), target, "junction");
    }
    const home = join(folder, "node_modules", config.name);
    mkdirSync(home, { recursive: true });
    symlinkSync(ROOT, join(home, "source"), "junction");
    const exports = Object.fromEntries(
      Object.entries(config.exports).map(([name, file]) => [name, `./source/${file.slice(2)}`]),
    );
    return writeFileSync(join(home, "package.json"), JSON.stringify({ exports }));
  }
  const entries = Object.entries(config.exports)
    .map(([name, file]) => [config.name + name.slice(1), pathToFileURL(ROOT + file).href]);
  const imports = { ...config.imports, ...Object.fromEntries(entries) };
  writeFileSync(join(folder, "deno.json"), JSON.stringify({ imports }));
  copyFileSync(join(ROOT, "deno.lock"), join(folder, "deno.lock")); // pins the packages
}
