/**
 * Tests in headless Chromium: the client, on another origin than its gateway, and the live page.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- a command-line tool

import process from "node:process";
import { gzipSync } from "node:zlib";
import { type Browser, chromium } from "playwright-core";
import type { Runtime } from "../../../lib/testing/processes/child_process.ts";
import { endsWithin, systemClock } from "../../../lib/world/clock.ts";
import { readCommandLine, runTool } from "../../tools/command_line.ts";
import { startScript } from "../../tools/other_runtime.ts";
import { bundle } from "./bundle.ts";
import { findChromium, FLAGS } from "./chromium.ts";
import { CHECKS, type OpenTab } from "./checks.ts";
import { DASHBOARD_CHECKS, openShop, saveScreenshots } from "./dashboard_checks.ts";
import type { Tab, TabOptions } from "./tab.ts";
import { checkTimeline } from "./timeline.ts";
import { checkTroubles } from "./troubles.ts";

const HELP =
  `deno task check browser [--short] [--dashboard] [--troubles] [--timeline] [--screenshots FOLDER]

Runs each check with gateways on Deno, Bun and Node, over a WebSocket and over plain HTTP. Chromium
is taken from the PATH, or from the variable PULSING_TEST_CHROMIUM.

--short        only a gateway on Deno; with --dashboard, only the buttons and a killed node
--dashboard    only the live page, served by the command on Deno and on Bun
--troubles     only the live page of a cluster with six troubles, which it has to point at
--timeline     only the timeline of a simulation, with 3 and 50 nodes; with --short, 3
--screenshots  saves pictures of the live page instead of testing, or those of --troubles or --timeline`;

const CHECK_TIMEOUT_MS = 180_000;
const SERVER = new URL("./server_script.ts", import.meta.url);
const WORKER = `import { openTab } from "/tab.js";
onmessage = async ({ data, source }) => source.postMessage(await (await openTab(data)).desk.add(1, 2));`;

await runTool(async (args) => {
  const { values } = readCommandLine(args, {
    short: { type: "boolean" },
    dashboard: { type: "boolean" },
    troubles: { type: "boolean" },
    timeline: { type: "boolean" },
    screenshots: { type: "string" },
    help: { type: "boolean" },
  });
  const executablePath = findChromium();
  if (values.help || executablePath === undefined) {
    console.log(
      values.help
        ? HELP
        : "SKIP  ALL BROWSER TESTS: install Chromium, or set PULSING_TEST_CHROMIUM",
    );
    return 0;
  }
  await using browser = await chromium.launch({ executablePath, args: FLAGS });
  if (values.timeline) {
    const results = await runTimelines(browser, values.short ? [3] : [3, 50], values.screenshots);
    return results.every(Boolean) ? 0 : 1;
  }
  const findTroubles = () =>
    check("the first screen points at six troubles", checkTroubles(browser, values.screenshots));
  if (values.troubles) return await findTroubles() ? 0 : 1;
  if (values.screenshots !== undefined) {
    await using shop = await openShop(browser, "deno");
    await saveScreenshots(shop, values.screenshots);
    return 0;
  }
  await using pages = values.dashboard ? undefined : await serveClient();
  const results: boolean[] = [];
  for (const runtime of values.short ? ["deno"] as const : ["deno", "bun", "node"] as const) {
    if (pages !== undefined) {
      results.push(...await runOn(runtime, browser, `http://127.0.0.1:${pages.addr.port}`));
    }
    if (runtime === "node" || values.short && !values.dashboard) continue;
    results.push(...await runDashboard(runtime, browser, values.short ? "empty" : "full"));
  }
  if (!values.short) results.push(await findTroubles());
  if (!values.short && !values.dashboard) results.push(...await runTimelines(browser, [3, 50]));
  const failed = results.filter((isOk) => !isOk).length;
  console.log(`${results.length - failed} passed, ${failed} failed`);
  return failed === 0 ? 0 : 1;
});

async function runOn(runtime: Runtime, browser: Browser, origin: string): Promise<boolean[]> {
  let server = await startScript(runtime, SERVER, ["127.0.0.1:0", origin]);
  const killServer = async () => {
    server.kill();
    await server[Symbol.asyncDispose]();
  };
  const startServer = async () =>
    void (server = await startScript(runtime, SERVER, [server.line, origin]));
  const stopServer = () => void process.kill(server.pid, "SIGTERM");
  await using _server = { [Symbol.asyncDispose]: killServer };
  const results: boolean[] = [];
  for (const transport of ["websocket", "http"] as const) {
    console.log(`== Chromium ${browser.version()} by ${transport} to a gateway on ${runtime}`);
    await using context = await browser.newContext();
    await context.addInitScript("delete globalThis.Float16Array"); // as in older browsers
    const options = { url: `http://${server.line}`, transport, user: "ann" };
    const openTab = async (user: string): Promise<OpenTab> => {
      const page = await context.newPage();
      page.on("pageerror", (error) => results.push(fail("an uncaught error in the page", error)));
      await page.goto(origin);
      return { page, tab: await page.evaluateHandle(inTab, { ...options, user }) };
    };
    const stage = {
      ...await openTab("ann"),
      options,
      openTab,
      stopServer,
      killServer,
      startServer,
    };
    for (const name in CHECKS) results.push(await check(name, CHECKS[name]!(stage)));
  }
  return results;
}

async function runTimelines(
  browser: Browser,
  sizes: number[],
  folder?: string,
): Promise<boolean[]> {
  const results: boolean[] = [];
  for (const nodes of sizes) {
    const checking = checkTimeline(browser, nodes, folder);
    results.push(await check(`the timeline of ${nodes} simulated nodes`, checking));
  }
  return results;
}

async function runDashboard(
  runtime: Runtime,
  browser: Browser,
  size: "full" | "empty",
): Promise<boolean[]> {
  console.log(`== Chromium ${browser.version()} with the live page of the command on ${runtime}`);
  await using shop = await openShop(browser, runtime, size);
  const names = Object.keys(DASHBOARD_CHECKS).slice(size === "full" ? 0 : -2);
  const results: boolean[] = [];
  shop.page.on("pageerror", (error) => results.push(fail("an uncaught error in the page", error)));
  for (const name of names) results.push(await check(name, DASHBOARD_CHECKS[name]!(shop)));
  return results;
}

async function inTab(options: TabOptions): Promise<Tab> {
  return await (await import(`${location.origin}/tab.js`)).openTab(options);
}

async function check(name: string, running: Promise<string | void>): Promise<boolean> {
  const result = running.then((figures) => {
    console.log(`OK    ${name}${figures ? `: ${figures}` : ""}`);
    return true;
  }, (error) => fail(name, error));
  return await endsWithin(systemClock, result, CHECK_TIMEOUT_MS)
    ? await result
    : fail(name, "timed out");
}

function fail(name: string, error: unknown): false {
  console.log(`FAIL  ${name}: ${error}`);
  return false;
}

async function serveClient(): Promise<Deno.HttpServer<Deno.NetAddr>> {
  const { length } = gzipSync(await bundle("tests/e2e/browser/without_chat.ts"));
  console.log(`The client has ${length} bytes, minified and gzipped.`);
  return servePages({ "/tab.js": await bundle("tests/e2e/browser/tab.ts"), "/worker.js": WORKER });
}

function servePages(scripts: Readonly<Record<string, string>>): Deno.HttpServer<Deno.NetAddr> {
  return Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, ({ url }) => {
    const script = scripts[new URL(url).pathname];
    const headers = { "content-type": script === undefined ? "text/html" : "text/javascript" };
    return new Response(script ?? "<!doctype html><title>tab</title>", { headers });
  });
}
