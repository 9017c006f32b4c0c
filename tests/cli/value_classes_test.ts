/** The command line and the dashboard show an instance by the name of its class and its data. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { plainValue } from "../../lib/operations/queries/plain_value.ts";
import { TestCluster } from "../../lib/testing/mod.ts";
import { viewerOf } from "../dashboard/viewer.ts";
import { eventually, test } from "../harness.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";
import { declareBox } from "../wire/declared_classes.ts";
import { inThisProcess } from "./running_command.ts";

class Shelf {
  state: { value?: unknown } = {};
  items = pul.storedList<unknown>();
  async put(value: unknown) {
    this.state.value = value;
    await this.items.push(value);
  }
}

class Till {
  readonly #value: unknown;
  constructor(value: unknown) {
    this.#value = value;
  }
  read() {
    return this.#value;
  }
}

/** Stores a value as a state, an item, a dead letter, and a run's argument, step and result. */
async function store(system: pul.ActorSystem, value: unknown): Promise<void> {
  await pul.entity(Shelf, { name: "Shelf", system }).at("a").put(value);
  const order = (run: pul.WorkflowContext, given: unknown) => run.step("pack", () => given);
  const run = pul.workflow("order", order, { system }).at("a");
  await run.start(value);
  await run.result();
  await system.queue.work("mails", () => assert.fail("bounced"), { attempts: 1 });
  await (await system.queue.write("mails")).put({ value });
}

/** How often a text shows a box of this class with 250 in it. */
function countIn(text: string, name: string): number {
  return text.replace(/\s/g, "").split(`{"$class":"${name}","$data":250}`).length - 1;
}

const COMMANDS = [
  ["entity Shelf a", 2],
  ["entity Shelf a --items items", 1],
  ["workflow order a", 3],
  ["queue mails --read", 1],
  ["queue mails --failed", 1],
] as const;

const VIEWS = [
  ["view=entities&name=Shelf&key=a", 2],
  ["view=workflows&name=order&key=a", 3],
  ["view=queues&name=mails&key=workers", 1],
] as const;

for (const isDeclared of [true, false]) {
  test(`commands show the name and the data of an instance (declared: ${isDeclared})`, async () => {
    await using folder = await temporaryFolder();
    const storage = `sqlite:${folder.path}`;
    const options = { storage, addr: "127.0.0.1:0", logger: pul.silentLogger };
    await using system = await pul.actorSystem(options);
    const { Box, name, undeclare } = declareBox();
    await store(system, new Box(250));
    await eventually(async () => (await system.queue.stats("mails")).groups["workers"]?.dead === 1);
    if (!isDeclared) undeclare();
    for (const source of [`--seed ${system.addr}`, `--storage ${storage}`]) {
      for (const [command, count] of COMMANDS) {
        const text = await inThisProcess()(`${command} ${source}`).text();
        assert.equal(countIn(text, name), count, text);
      }
      const onTerminal = inThisProcess({}, undefined, 120);
      const report = await onTerminal(`workflow order a ${source}`).text();
      assert.equal(countIn(report, name), 3, report);
    }
    system.mount(new Till(new Box(250)), { name: "till" });
    assert.equal(
      countIn(await inThisProcess()(`call till read --seed ${system.addr}`).text(), name),
      1,
    );
  });

  test(`the page shows the name and the data of an instance (declared: ${isDeclared})`, async () => {
    await using cluster = await TestCluster.start(1, { logger: pul.silentLogger });
    const { Box, name, undeclare } = declareBox();
    await cluster.run(store(cluster.at(0).system, new Box(250)));
    await cluster.advance(5_000);
    if (!isDeclared) undeclare();
    for (const [query, count] of VIEWS) {
      const text = await viewerOf(cluster).text(query);
      assert.equal(countIn(text, name), count, text);
    }
  });
}

test("a URL is shown as its text, also in the data of an instance", () => {
  const { Box, name } = declareBox();
  const url = new URL("https://a.invalid/");
  assert.deepEqual(plainValue([url, new Box(url)]), [url.href, { $class: name, $data: url.href }]);
});
