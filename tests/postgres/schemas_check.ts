/** Apps that share a database: the schemas of their URLs and variables, and the advice they get. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { inThisProcess } from "../cli/running_command.ts";
import { isLong } from "../tools/test_length.ts";
import { test } from "./buckets.ts";
import { Counter, Nodes, storageAt } from "./nodes.ts";

const IGNORED = /of the PostgreSQL connection is ignored/;

const longTest: typeof test = isLong ? test : () => {};

longTest(
  "schemas: a node warns once of the schema in any of its URLs, and stores as before",
  async ({ server }) => {
    const uses: Record<string, (nodes: Nodes, url: string) => Promise<unknown>> = {
      async storage(nodes, storage) {
        const system = await nodes.start({ addr: "storage", storage });
        await pul.entity(Counter, { name: "Counter", system }).at("a").add();
      },
      discovery: (nodes, discovery) => nodes.start({ discovery }),
      async entity(nodes, url) {
        await pul.entity(Counter, {
          name: "Counter",
          ...storageAt(url),
          system: await nodes.start(),
        }).at("a").add();
      },
      queue: async (nodes, url) => await (await nodes.start()).queue.write("mails", storageAt(url)),
    };
    for (const [database, use] of Object.entries(uses)) {
      await server.psql(`CREATE DATABASE ${database}`);
      await using nodes = new Nodes();
      await use(nodes, `${server.url}?dbname=${database}&schema=staging`);
      assert.equal(nodes.warnings(IGNORED).length, 1, database);
    }
    const plain = `${server.url}?dbname=storage`;
    const [value] = await inThisProcess()(["entity", "Counter", "a", "--storage", plain]).values();
    assert.match(JSON.stringify(value), /"count":1/);
  },
);

test("schemas: each command notes the schema in its URL once", async ({ server }) => {
  await using nodes = new Nodes();
  const system = await nodes.start({ addr: "storage", storage: server.url });
  await pul.entity(Counter, { name: "Counter", system }).at("a").add();
  const url = `${server.url}?schema=staging`;
  const lines = [
    "status --seed storage --expect 1 --timeout 2m",
    "entity --storage env",
    `backup ${server.path}/app.backup --hold --storage env`,
    `status --discovery ${url} --timeout 1s`,
  ];
  for (const line of lines) {
    const command = inThisProcess({ PULSING_STORAGE: url })(line);
    await command.code;
    assert.equal(command.stderr.split(IGNORED).length, 2, `${line}: ${command.stderr}`);
  }
  const plain = inThisProcess({ PULSING_STORAGE: server.url })("entity --storage env");
  await plain.values();
  assert.doesNotMatch(plain.stderr, IGNORED);
});

test("schemas: with JSON in PULSING_STORAGE, a command reaches the cluster of that schema", async ({ server }) => {
  await using nodes = new Nodes();
  for (const schema of ["pulsing", "staging"]) {
    const PULSING_STORAGE = JSON.stringify(storageAt(server.url, { schema }));
    const { nodeId } = await nodes.start({ addr: "storage", storage: PULSING_STORAGE });
    const pulsing = inThisProcess({ PULSING_STORAGE });
    const [status] = await pulsing("status --seed storage --expect 1 --timeout 2m").values();
    assert.deepEqual(status.nodes.map((node: { nodeId: string }) => node.nodeId), [nodeId]);
  }
});

test("advice: a command that finds no node in the database is not told to look there", async ({ server }) => {
  const commands = [
    ["--seed storage", { PULSING_STORAGE: server.url }],
    ["--json", { PULSING_STORAGE: server.url, PULSING_ADDR: "storage" }],
    ["--json", { PULSING_DISCOVERY: server.url }],
  ] as const;
  for (const [flags, variables] of commands) {
    const { hint } = await inThisProcess(variables)(`status ${flags} --timeout 2s`).error(3);
    assert.match(hint, /^Start an instance.*schema.*--storage/);
    assert.doesNotMatch(hint, /--seed/);
  }
});

longTest(
  'advice: a node with addr: "storage" is not told to get it, unlike the node beside it',
  async ({ server }) => {
    await using linked = new Nodes();
    await using apart = new Nodes();
    const one = await linked.start({ addr: "storage", storage: server.url });
    const other = await apart.start({ storage: server.url });
    const refusalOf = async (owner: pul.ActorSystem, second: pul.ActorSystem, name: string) => {
      await (await owner.queue.write(name, { numBuckets: 1 })).put({ id: 1 });
      const put = second.queue.write(name, { numBuckets: 1 })
        .then((queue) => queue.put({ id: 2 }));
      return await put.then(() => assert.fail("it was stored"), String);
    };
    const [ofLinked, ofApart] = await Promise.all([
      refusalOf(other, one, "mails"),
      refusalOf(one, other, "orders"),
    ]);
    assert.match(ofLinked, /has it open, stop the other node/);
    assert.match(ofApart, /has it open.*addr: "storage"/);
    await linked.untilWarned(/another cluster.*stop the other node/);
    await apart.untilWarned(/another cluster.*addr: "storage"/);
    assert.deepEqual(linked.warnings(/addr: "storage"/), []);
  },
);
