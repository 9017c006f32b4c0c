/** The agent example in headless Chromium, with real processes that are killed. */

// deno-lint-ignore-file no-console -- a command-line tool

import assert from "node:assert/strict";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Browser, chromium } from "playwright-core";
import type { Runtime } from "../../../lib/testing/processes/child_process.ts";
import { findChromium, FLAGS } from "../browser/chromium.ts";
import { PostgresProcess, whyNoPostgres } from "../../postgres/server.ts";
import { readArguments, runTool } from "../../tools/command_line.ts";
import { CHECKS, COUNT_COPIES } from "./checks.ts";
import { EXAMPLE, Stage } from "./stage.ts";
import { check, closeChecks, denoIn } from "./verdicts.ts";

const HELP =
  `deno task check agent [--short] [--runtime NAME] [--storage URL] [--screenshots FOLDER]

Installs the packages of examples/agent, checks its style and types, and uses it in Chromium while
its nodes are killed: on Deno and on Bun. It also needs python3.

--short        only on Deno, and without the types
--runtime      only on deno or only on bun
--storage      AGENT_STORAGE, which must be empty; by default a temporary folder.
               "postgres" starts a server for it
--screenshots  saves a picture of the page after each check`;

const deno = denoIn(EXAMPLE);

await runTool(async (args) => {
  const { short, runtime, storage, screenshots, help } = readArguments(args, {
    short: { type: "boolean" },
    runtime: { type: "string" },
    storage: { type: "string" },
    screenshots: { type: "string" },
    help: { type: "boolean" },
  });
  if (help) return (console.log(HELP), 0);
  const executablePath = findChromium();
  if (executablePath === undefined) return skip("install Chromium, or set PULSING_TEST_CHROMIUM");
  if (storage === "postgres" && whyNoPostgres) return skip(whyNoPostgres);
  const failure = await deno("install").then(() => undefined, String);
  if (failure !== undefined) return skip(failure);
  await check("the style of the example", () => deno("fmt", "--check").then(() => deno("lint")));
  if (!short) await check("the types of the example", () => deno("check"));
  await check("the page can be bundled with the package from JSR", bundleFromRegistry);
  await using browser = await chromium.launch({ executablePath, args: FLAGS });
  for (const name of ["deno", "bun"] as const) {
    if (name !== (runtime ?? (short ? "deno" : name))) continue;
    const folder = await mkdtemp(join(tmpdir(), "pulsing-agent-"));
    await using postgres = storage === "postgres" ? await PostgresProcess.start() : undefined;
    await runOn(name, browser, { storage: postgres?.url ?? storage ?? folder, screenshots })
      .finally(() => rm(folder, { recursive: true }));
  }
  return closeChecks();
});

async function runOn(
  runtime: Runtime,
  browser: Browser,
  { storage, screenshots }: { storage: string; screenshots: string | undefined },
): Promise<void> {
  console.log(`== Chromium ${browser.version()} with the agent on ${runtime}`);
  await using stage = new Stage(runtime, storage);
  await using context = await browser.newContext({ viewport: { width: 900, height: 900 } });
  await context.addInitScript(COUNT_COPIES);
  const page = await context.newPage();
  page.setDefaultTimeout(60_000);
  page.on("pageerror", (error) => check("the page throws nothing", () => Promise.reject(error)));
  const open = async () => {
    await Promise.all([stage.listen(), stage.start()]);
    await page.goto(`${stage.url}/?user=ann`);
  };
  const checks: typeof CHECKS = { "a node starts and serves the page": open, ...CHECKS };
  for (const [index, [name, body]] of Object.entries(checks).entries()) {
    const isOk = await check(name, () => body(stage, page));
    if (screenshots) await page.screenshot({ path: join(screenshots, `${runtime}-${index}.png`) });
    if (!isOk) return console.log(stage.lines.slice(-40).join("\n"), await page.innerText("body"));
  }
}

/** As with JSR, the client's modules have URLs and are not in `node_modules`. */
async function bundleFromRegistry(): Promise<void> {
  const asked: string[] = [];
  await using registry = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    async (request) => {
      const { pathname } = new URL(request.url);
      asked.push(pathname);
      return new Response(await Deno.readTextFile(new URL(`../..${pathname}`, EXAMPLE)));
    },
  );
  const client = `http://127.0.0.1:${registry.addr.port}/lib/client/mod.ts`;
  await deno("eval", `import { bundlePage } from "./bundle.ts"; await bundlePage("${client}");`);
  assert.ok(asked.length > 1);
}

function skip(why: string): 0 {
  console.log(`SKIP  THE AGENT EXAMPLE: ${why}`);
  return 0;
}
