/**
 * The agent example in Chromium, while its nodes are killed. Also needs python3.
 *
 * The long form adds Bun and PostgreSQL. `PULSING_TEST_SCREENSHOTS` names a folder that gets a
 * picture of the page after each step.
 *
 * @module
 */

import assert from "node:assert/strict";
import { join } from "node:path";
import type { Page } from "playwright-core";
import type { Runtime } from "../../../lib/testing/processes/child_process.ts";
import { PostgresProcess, whyNoPostgres } from "../../postgres/server.ts";
import { groupWith } from "../../tools/check_groups.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import { isLong } from "../../tools/test_length.ts";
import {
  assertNoPageErrors,
  SCREENSHOTS,
  sharedBrowser,
  whyNoChromium,
} from "../browser/shared_browser.ts";
import { CHECKS, COUNT_COPIES } from "./checks.ts";
import { addSourceChecks, addSteps, denoIn } from "./example.ts";
import { EXAMPLE, Stage } from "./stage.ts";

type Backend = "sqlite" | "postgres";

/** The example's nodes, and a tab with its page. */
interface Chat {
  readonly stage: Stage;
  readonly page: Page;
  readonly errors: Error[];
}

const STEPS: typeof CHECKS = {
  async "a node starts and serves the page"(stage, page) {
    await Promise.all([stage.listen(), stage.start()]);
    await page.goto(`${stage.url}/?user=ann`);
  },
  ...CHECKS,
};

const deno = denoIn(EXAMPLE);

addSourceChecks("the agent example", EXAMPLE);

const checkBundle = groupWith({ name: "the agent example" }, () => deno("install"));
checkBundle("the page can be bundled with the package from JSR", bundleFromRegistry);

addChat("deno", "sqlite");
if (isLong) {
  addChat("bun", "sqlite");
  addChat("deno", "postgres");
}

function addChat(runtime: Runtime, backend: Backend): void {
  const check = groupWith({
    name: `the agent on ${runtime} and ${backend}`,
    whyNot: whyNoChromium ?? (backend === "postgres" ? whyNoPostgres : undefined),
  }, (stack) => openChat(stack, runtime, backend));
  const steps: Record<string, (chat: Chat) => Promise<void>> = {};
  for (const [index, [name, step]] of Object.entries(STEPS).entries()) {
    steps[name] = async ({ stage, page, errors }) => {
      try {
        await step(stage, page);
        assertNoPageErrors(errors);
      } finally {
        const file = `${runtime}-${backend}-${index}.png`;
        if (SCREENSHOTS) await page.screenshot({ path: join(SCREENSHOTS, file) });
      }
    };
  }
  addSteps(check, steps, describe);
}

async function openChat(
  stack: AsyncDisposableStack,
  runtime: Runtime,
  backend: Backend,
): Promise<Chat> {
  await deno("install");
  const browser = await sharedBrowser();
  const storage = backend === "postgres"
    ? stack.use(await PostgresProcess.start()).url
    : `sqlite:${stack.use(await temporaryFolder()).path}`;
  const stage = stack.use(new Stage(runtime, storage));
  const context = stack.use(await browser.newContext({ viewport: { width: 900, height: 900 } }));
  await context.addInitScript(COUNT_COPIES);
  const page = await context.newPage();
  page.setDefaultTimeout(60_000);
  const errors: Error[] = [];
  page.on("pageerror", (error) => errors.push(error));
  return { stage, page, errors };
}

async function describe({ stage, page }: Chat): Promise<string> {
  return [...stage.lines.slice(-40), await page.innerText("body").catch(String)].join("\n");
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
