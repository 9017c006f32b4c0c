/**
 * The dashboard in Chromium, served by the command, for the shop example on Deno and Bun processes.
 */

import assert from "node:assert/strict";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Browser, Locator, Page, ViewportSize } from "playwright-core";
import { serveDashboard } from "../../../lib/dashboard/mod.ts";
import { TABS } from "../../../lib/dashboard/view.ts";
import { subjectOf } from "../../../lib/actors/holds/hold_list.ts";
import { NodeHolds } from "../../../lib/actors/holds/node_holds.ts";
import { hostOf } from "../../../lib/actors/node/services/service_host.ts";
import type { Runtime } from "../../../lib/testing/processes/child_process.ts";
import * as pul from "../../../mod.ts";
import { Desk } from "../../cli/desk.ts";
import { asProcess, type RunningCommand } from "../../cli/running_command.ts";
import { declareSupport } from "../../dashboard/support_agent.ts";
import { eventually } from "../../harness.ts";
import { NotedBatch } from "../../workflow/noted_batch.ts";
import { PAGE, PagedBatch, SUMMARY } from "../../workflow/paged_batch.ts";
import { SCREENSHOTS } from "./shared_browser.ts";
import { tokenOf } from "../../dashboard/fetch_page.ts";

/** The page asks once a second, for content that may be a second old, and then draws it. */
const REFRESH_MS = 2_500;

export const PATIENCE_MS = 90_000;
const MARKUP = '"><img src=x>';
export const SCREENS: Readonly<Record<"desktop" | "phone", ViewportSize>> = {
  desktop: { width: 1280, height: 860 },
  phone: { width: 375, height: 760 },
};
const PLACES = [...TABS, "actor&name=actors/checkout", "workflows&name=refund&key=order-200"];
const NODES: readonly (readonly [Runtime, string])[] = [
  ["bun", "--spawn stock=Stock --spawn mailer=Mailer"],
  ["deno", "--spawn payments=Payments --spawn stock=Stock"],
  ["bun", "--spawn checkout=Checkout --spawn customers=Customers"],
];

/** What a check works with. */
export interface Shop extends AsyncDisposable {
  readonly page: Page;
  readonly url: string;
  /** A member in this process, with a `desk`. */
  readonly system: pul.ActorSystem;
  /** The seed of the command. The shop does not need it. */
  readonly spare: RunningCommand;
  readonly command: RunningCommand;
  readonly size: "full" | "empty";
}

/** An `"empty"` shop has only the member in this process and the spare one. */
export async function openShop(
  browser: Browser,
  runtime: Runtime,
  size: "full" | "empty" = "full",
): Promise<Shop> {
  await using stack = new AsyncDisposableStack();
  const system = stack.use(
    await pul.actorSystem({ storage: "memory", addr: "127.0.0.1:0", logger: pul.silentLogger }),
  );
  await Desk.spawn({ name: "desk", system });
  const start = async (runtime: Runtime, args: string) => {
    const env = { PULSING_SEEDS: system.addr!, PULSING_STORAGE: "memory" };
    const pulsing = await asProcess(runtime, env);
    const running = stack.use(pulsing(`${args} --timeout 1m`));
    await running.value();
    return running;
  };
  const spare = await start("bun", "run tests/cli/desk.ts --no-spawn");
  for (const [runtime, actors] of size === "full" ? NODES : []) {
    await start(runtime, `run examples/shop/shop.ts ${actors}`);
  }
  const command = await start(
    runtime,
    `dashboard -p 0 --allow-calls -s ${(await spare.value()).addr}`,
  );
  const page = stack.use(await browser.newPage({ viewport: SCREENS.desktop }));
  page.setDefaultTimeout(PATIENCE_MS);
  const { url } = await command.value();
  await page.goto(url); // the browser keeps its token
  await page.waitForSelector("main");
  const owned = stack.move();
  return {
    page,
    url: new URL("/", url).href,
    system,
    spare,
    command,
    size,
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}

/** Saves each view in both themes, for a desktop and a phone. */
export async function saveScreenshots({ page, url }: Shop, folder: string): Promise<void> {
  const details: Record<string, string> = {
    queues: "&name=receipts&key=mailers",
    entities: "&key=customer-7",
  };
  for (const place of PLACES) {
    await page.goto(`${url}?view=${place}${details[place] ?? ""}`);
    await sleep(place === "overview" ? 50_000 : 4_000); // the charts fill
    await saveThemes(page, join(folder, `${place.includes("&key") ? "run" : place.split("&")[0]}`));
  }
}

/** Saves what the page shows, in four files whose names begin with a path. */
export async function saveThemes(page: Page, path: string): Promise<void> {
  for (const [screen, size] of Object.entries(SCREENS).reverse()) {
    await page.setViewportSize(size);
    for (const colorScheme of ["dark", "light"] as const) {
      await page.emulateMedia({ colorScheme });
      await page.screenshot({ path: `${path}-${screen}-${colorScheme}.png`, fullPage: true });
    }
  }
}

export function shows(page: Page, selector: string, hasText: string | RegExp): Promise<void> {
  return page.locator(selector, { hasText }).first().waitFor();
}

/** In this order: the last one ends processes. The last three work in an empty shop. */
export const DASHBOARD_CHECKS: Readonly<Record<string, (shop: Shop) => Promise<string | void>>> = {
  async "searching keeps the focus, and an actor's calls are followed over the nodes"(
    { page, url },
  ) {
    await page.goto(url);
    await page.click("nav >> text=actors");
    await page.getByRole("searchbox").fill("check");
    await shows(page, "h2 .badge", /^1$/);
    assert.equal(await page.inputValue(":focus"), "check");
    await page.click("td >> text=checkout");
    await shows(page, ".tree", /checkout\.order.*stock\.reserve.*payments\.charge/s);
    await page.goBack();
    assert.equal(await page.getByRole("searchbox").inputValue(), "check");
  },

  async "a stream that is called by hand shows its items as they arrive"({ page, url, system }) {
    const desk = await Desk.resolve("desk", { system });
    await page.goto(`${url}?view=actor&name=actors/desk`);
    await page.fill("[name=method]", "ticks");
    await page.keyboard.press("Enter");
    await shows(page, "output", /^0$/);
    await desk.release();
    await shows(page, ".tree", "desk.release"); // an update must not clear the output
    await shows(page, "output", /^01$/);
    await page.click("text=Cancel");
    await eventually(() => desk.cancelled());
    await page.fill("[name=method]", "refuse");
    await page.fill("[name=args]", JSON.stringify(MARKUP));
    await page.keyboard.press("Enter");
    await shows(page, "output .bad", `${MARKUP} (409)`);
    await page.fill("[name=args]", '"99999999999999999999", 12345678901234567890');
    await page.keyboard.press("Enter");
    await shows(page, "output .bad", /: 12345678901234567890 would be rounded/);
  },

  async "a call goes to the chosen node, however the instances change"({ page, url, system }) {
    await using other = await pul.actorSystem({
      storage: "memory",
      addr: "127.0.0.1:0",
      seeds: [system.addr!],
      logger: pul.silentLogger,
    });
    const [first, last] = system.addr! < other.addr! ? [system, other] : [other, system];
    await Desk.spawn({ name: "twin", system: last });
    await page.goto(`${url}?view=actor&name=actors/twin`);
    await page.selectOption("[name=node]", last.nodeId);
    await page.fill("[name=method]", "node");
    await Desk.spawn({ name: "twin", system: first });
    await shows(page, ".aside", "2 instances");
    await page.keyboard.press("Enter");
    await shows(page, "output", last.addr!);
    await last.stop("twin");
    await shows(page, "select", "(gone)");
    await page.getByRole("button", { name: "Call" }).click();
    await shows(page, "output .bad", /actor-(not-found|stopped)/);
  },

  async "users' text stays text in warnings, failed jobs and the state of an entity"(
    { page, url, system },
  ) {
    hostOf(system).logger.warn(MARKUP, { [MARKUP]: MARKUP });
    await (await Desk.resolve("desk", { system })).fill(MARKUP, MARKUP);
    await (await system.resolve("checkout")).asAny().order(MARKUP, MARKUP);
    await page.goto(`${url}?view=log`);
    await shows(page, ".entry code", MARKUP);
    await page.click("nav >> text=queues");
    await page.locator("tr", { hasText: MARKUP }).getByText("1 failed").click();
    await shows(page, ".prose", MARKUP);
    await page.click("nav >> text=entities");
    await page.getByRole("searchbox").fill(MARKUP);
    await shows(page, ".state", MARKUP);
    assert.equal(await page.locator("img").count(), 0);
  },

  async "a run's timeline follows it through an approval and failed attempts"(
    { page, url, system },
  ) {
    const refund = pul.workflow("refund").at(MARKUP, { system });
    await refund.start(9_900);
    await page.goto(`${url}?view=workflows`);
    await page.getByRole("searchbox").fill(MARKUP.slice(0, 4));
    await page.getByRole("link", { name: MARKUP }).click();
    await shows(page, ".stage", /approval.*waits for this event/s);
    await refund.send("approval", true);
    await shows(page, ".stage", /pay.*3 attempts.*done.*The bank does not answer \(2 times\)/s);
    assert.equal(await page.locator(".stage rect.bad").count(), 2);
    assert.equal(await page.locator("img").count(), 0);
  },

  async "the list of runs has their errors, and takes times in the viewer's zone"(
    { page, url, system },
  ) {
    await using runs = pul.workflow("ingest", (run) =>
      run.step("embed", () => {
        throw new Error(`The provider has refused the document ${MARKUP} of ${run.id[0]}`);
      }, { attempts: 1 }), { system });
    for (const id of [["acme", "report.pdf"], ["globex", "notes.txt"]]) {
      await runs.at(id).start();
      await assert.rejects(runs.at(id).result());
    }
    await using context = await page.context().browser()!.newContext({
      storageState: await page.context().storageState(),
      timezoneId: "Asia/Tokyo",
    });
    const tab = await context.newPage();
    tab.setDefaultTimeout(PATIENCE_MS);
    await tab.goto(`${url}?view=workflows&name=ingest`);
    await tab.getByLabel("Ended before").fill("2020-01-01T09:00");
    await shows(tab, ".empty", "No such runs");
    assert.match(tab.url(), new RegExp(`endedBefore=${Date.UTC(2020, 0, 1)}`));
    await tab.getByLabel("Ended before").fill("");
    await tab.getByLabel("Ended after").fill("2020-01-01T09:00");
    await tab.reload();
    await shows(tab, "td.prose", `embed#1: The provider has refused the document ${MARKUP}`);
    assert.equal(await tab.getByLabel("Ended after").inputValue(), "2020-01-01T09:00");
    if (SCREENSHOTS !== undefined) await saveThemes(tab, join(SCREENSHOTS, "failed-runs"));
    await tab.setViewportSize(SCREENS.phone);
    await shows(tab, ".reason", "embed#1");
    const { x, width } = (await tab.getByLabel("Ended after").boundingBox())!;
    assert.ok(x + width < SCREENS.phone.width - 20, "the input is cut off");
    assert.equal(await tab.locator("img").count(), 0);
  },

  async "a value stays unfolded while its run goes on, and a button approves a tool"(
    { page, url, system },
  ) {
    await declareSupport(system).at("r").start("Where is my parcel?");
    await page.goto(`${url}?view=workflows&name=support&key=r`);
    await page.locator("summary", { hasText: "shipped" }).click();
    await page.getByRole("button", { name: "Approve" }).click();
    await shows(page, ".speech", "The mail is on its way.");
    await shows(page, "details[open]", /"state": "shipped"/);
  },

  async "every view fits a phone, and the chosen theme stays"({ page, url }) {
    await page.goto(url);
    await page.click("text=Theme");
    await page.setViewportSize(SCREENS.phone);
    for (const place of PLACES) {
      await page.goto(`${url}?view=${place}`);
      await page.waitForSelector("[data-theme=dark] main .card");
      assert.equal(
        await page.evaluate("document.documentElement.scrollWidth"),
        SCREENS.phone.width,
        place,
      );
    }
    await page.setViewportSize(SCREENS.desktop);
  },

  async "the page of a node with identify asks for a token"({ page, system }) {
    const identify = ({ headers }: Request) => headers.get("authorization") === "Bearer right";
    await using server = await serveDashboard({ system, port: 0, identify });
    await page.goto(server.url);
    for (const [token, answer] of [["wrong", "token was refused"], ["right", "5 alive"]] as const) {
      await page.fill("[name=token]", token);
      await page.keyboard.press("Enter");
      await shows(page, "[role=status]", answer);
    }
  },

  async "the page shows nothing without its token, which is in the URL of no request"({ page }) {
    await using system = await pul.actorSystem({ storage: "memory", logger: pul.silentLogger });
    await Desk.spawn({ name: "private-desk", system });
    await using server = await serveDashboard({ system, port: 0 });
    const bare = new URL("/?view=actors", server.url).href;
    const requests: string[] = [];
    const note = (request: { url(): string }) => requests.push(request.url().split("#")[0]!);
    page.on("request", note);
    for (const refused of [bare, `${bare}#token=old`]) {
      await page.goto(refused);
      await shows(page, "#offline", "without its token");
      assert.doesNotMatch(await page.content(), /private-desk/);
    }
    await page.goto(`${bare}#token=${tokenOf(server.url)}`); // this does not load the page anew
    await shows(page, "#content", "private-desk");
    assert.equal(page.url(), bare, "a copied link has no token");
    await page.reload();
    await shows(page, "#content", "private-desk");
    page.off("request", note);
    assert.ok(![await page.content(), ...requests].join().includes(tokenOf(server.url)));
    assert.equal(await page.innerText("#offline"), "");
  },

  async "buttons hold and resume work, after a question"({ page, url, system }) {
    const held = () => hostOf(system).service(NodeHolds).list.holds.map(subjectOf);
    const press = async (button: Locator, outcome: string) => {
      page.once("dialog", (dialog) => dialog.accept());
      await button.click();
      await shows(page, "#outcome", outcome);
    };
    const resume = page.getByRole("button", { name: "Resume work" });
    await using writer = await system.queue.write("parcels");
    await writer.put({ id: "a" });
    await page.goto(`${url}?view=queues`);
    const row = page.locator("tr", { hasText: "parcels" });
    await press(row.getByRole("button", { name: "Hold" }), 'Held queue "parcels".');
    await shows(page, ".hold", 'Held: queue "parcels"');
    assert.deepEqual(held(), ['queue "parcels"']);
    await page.click("nav >> text=overview");
    await press(page.getByRole("button", { name: "Hold all work" }), "Held all work.");
    await shows(page, ".hold", "Held: all work");
    await press(resume, "Resumed all work.");
    await resume.waitFor({ state: "detached" });
    assert.deepEqual(held(), []);
  },

  async "a refused retry goes on once each name is kept or repeated"({ page, url, system }) {
    const batch = new PagedBatch();
    const run = await batch.finish(system);
    const form = page.getByRole("dialog");
    const open = async () => {
      page.once("dialog", (question) => question.accept());
      await page.locator(".stage", { hasText: "charge#=ann" }).getByText("Retry from here").click();
      await form.waitFor();
    };
    const choose = (name: string, option: string) =>
      form.getByRole("radiogroup", { name }).getByLabel(option).check();
    await page.goto(`${url}?view=workflows&name=batch&key=r`);
    await open();
    await choose(PAGE, "Repeat");
    await form.getByRole("button", { name: "Close" }).click();
    await open();
    assert.equal(await form.locator(":checked").count(), 0);
    await choose(PAGE, "Keep");
    await form.getByRole("button", { name: "Retry" }).click();
    assert.equal(await form.locator("input:invalid").count(), 2);
    await choose(SUMMARY, "Repeat");
    if (SCREENSHOTS) await saveThemes(page, join(SCREENSHOTS, "keep-or-repeat"));
    await form.getByRole("button", { name: "Retry" }).click();
    await shows(page, "#outcome", 'Run "r" continues.');
    await batch.assertRepaired(run);

    const noted = pul.workflow("noted", new NotedBatch().body, { system }).at("r");
    await noted.start();
    await noted.result();
    await page.goto(`${url}?view=workflows&name=noted&key=r`);
    // Neither of an item's two buttons covers the other.
    for (const text of ["Retry from here", "Retry only this item"]) {
      await page.getByText(text).first().click({ trial: true });
    }
    if (SCREENSHOTS) await saveThemes(page, join(SCREENSHOTS, "only-item"));
  },

  async "buttons retry, remove and cancel, but only with the token"({ page, url, system }) {
    await using writer = await system.queue.write("letters");
    await using reader = await system.queue.read("letters", { group: "clerks" });
    const fail = async (jobId: string) => {
      await writer.put({ to: MARKUP }, { jobId });
      await (await reader.take({ wait: true }))[0]!.fail(
        new Error("bounced", { cause: new Error("no such box") }),
      );
    };
    const job = (on: Page, id: string) => on.locator(`details:has(b:text-is("${id}"))`);
    const place = `${url}?view=queues&name=letters&key=clerks`;
    await fail("first");
    await page.goto(place);
    await job(page, "first").locator("time").click();
    await fail("second");
    await page.click("text=Refresh");
    await job(page, "second").waitFor();
    await shows(page, "details[open]", /first.*"to".*Caused by: Error: no such box/s); // it has moved down

    await using stranger = await page.context().browser()!.newPage();
    stranger.setDefaultTimeout(PATIENCE_MS);
    await stranger.goto(place);
    await shows(stranger, "#offline", "without its token");
    assert.equal(await job(stranger, "first").count(), 0);

    page.once("dialog", (dialog) => dialog.dismiss());
    await page.click("text=Remove all");
    await job(page, "second").getByRole("button", { name: "Retry" }).click();
    await shows(page, "#outcome", 'Retried job "second"');
    await job(page, "second").waitFor({ state: "detached" });
    page.once("dialog", (dialog) => dialog.accept());
    await page.click("text=Remove all");
    await shows(page, "#outcome", "Removed 1 job.");

    const desk = await Desk.spawn({ name: "leaky", system });
    const ticks = (await desk.ticks())[Symbol.asyncIterator]();
    await ticks.next();
    const ending = assert.rejects(ticks.next());
    await page.click("nav >> text=calls");
    page.once("dialog", (dialog) => dialog.accept());
    await page.locator("tr", { hasText: "leaky.ticks" }).getByRole("button", { name: "Cancel" })
      .click();
    await ending;
  },

  async "a killed node is shown as soon as the page has refreshed"(
    { page, url, system, spare, command, size },
  ) {
    await page.goto(url);
    await shows(page, ".states", `${size === "full" ? 2 + NODES.length : 2} alive`);
    spare.signal("SIGKILL");
    const killedAt = performance.now();
    const [markedMs, detectedMs, deadMs] = await Promise.all([
      shows(page, ".states", /1 (silent|suspect|dead)/),
      eventually(() => system.members().some(({ status }) => status === "dead"), {
        timeoutMs: PATIENCE_MS,
      }),
      shows(page, "tr", `${(await spare.value()).addr}dead`),
    ].map((event) => event.then(() => Math.round(performance.now() - killedAt))));
    const times =
      `marked after ${markedMs} ms, dead for a member after ${detectedMs} ms and on the page after ${deadMs} ms`;
    // On loopback, the death is known before the page asks again. The short form runs next to other
    // tests, where the browser can be seconds late.
    if (size === "full") assert.ok(markedMs! <= detectedMs! + REFRESH_MS, times);
    await eventually(async () => await page.title() === "1 dead | Pulsing");
    command.signal("SIGTERM");
    await shows(page, "#offline", "does not answer");
    return times;
  },
};
