/** JSON in `PULSING_STORAGE`, and URLs that name a schema, as far as they need no server. */

import assert from "node:assert/strict";
import { inspect } from "node:util";
import { readStorage, storageOf } from "../../lib/actors/system/options/storage_option.ts";
import { postgresOptions } from "../../lib/databases/postgres/options.ts";
import * as pul from "../../mod.ts";
import { inThisProcess } from "../cli/running_command.ts";
import { test } from "../harness.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";
import { freePort } from "../transports/loopback.ts";

const URL = "postgresql://app:hunter2@db/shop";

const variable = (value: string) => ({ environment: new Map([["PULSING_STORAGE", value]]) });

test("storage: JSON stands for its object, also within the quotes of a shell", async () => {
  const storage = { backend: "postgres", backendOptions: { url: URL, schema: "it's staging" } };
  for (const text of [JSON.stringify(storage), `\n${JSON.stringify(storage, null, 2)}`]) {
    assert.deepEqual(await readStorage(text), storage);
    assert.deepEqual(await readStorage(`'${text.trim()}'`), storage);
  }
});

test("storage: init and the command read the same JSON from PULSING_STORAGE", async () => {
  await using folder = await temporaryFolder();
  const json = JSON.stringify({ storagePath: folder.path });
  await using system = await pul.init(variable(json));
  await (await system.queue.write("stored")).put({ id: 1 });
  const [[queue]] = await inThisProcess({ PULSING_STORAGE: json })("queue --storage env").values();
  assert.equal(queue.name, "stored");
});

test("storage: wrong JSON fails init and the command, says why, and shows no password", async () => {
  const reasons = {
    [`{backend:postgres,backendOptions:{url:${URL}}}`]: /valid JSON.*single quotes/,
    [`{"backend":"postgres","backendOptions":{"url":"${URL}"}`]: /valid JSON/,
    [`'{"backend":"postgres","backendOptions":{"url":"${URL}"}}`]: /valid JSON/,
    [`{"backend":"postgres","url":"${URL}"}`]: /"url".*backendOptions/,
    [`{"backend":"postgres","backendOptions":"${URL}"}`]: /"backendOptions".*an object/,
    [`{"backend":"postgres","backendOptions":{"url":"${URL}","shema":"a"}}`]: /"shema"/,
    [`{"backend":"postgres","backendOptions":{"password":["hunter2"]}}`]: /"password"/,
    [`{"backend":"${URL}"}`]: /"backend"/,
    "{}": /a "backend" or a "storagePath"/,
  };
  for (const [json, reason] of Object.entries(reasons)) {
    const error = await pul.init(variable(json)).then(() => assert.fail(json), (error) => error);
    assert.ok(error instanceof TypeError);
    assert.match(error.message, reason);
    assert.doesNotMatch(inspect(error), /hunter2/);
    for (const line of ["status --storage env", "status --seed storage"]) {
      const command = inThisProcess({ PULSING_STORAGE: json })(line);
      assert.match((await command.error(2)).message, reason);
      assert.doesNotMatch(command.stderr, /hunter2/);
    }
  }
});

test("storage: each way to name a schema in a URL is refused, unless that is a usual one", () => {
  const read = (query: string, others: object = {}, PGOPTIONS = "") =>
    postgresOptions({ url: `${URL}?${query}`, ...others }, new Map([["PGOPTIONS", PGOPTIONS]]));
  const refused = {
    "schema=${STAGE}": "schema",
    "schema=review": "schema",
    "currentSchema=review,public": "currentSchema",
    "search_path=review": "search_path",
    "schema=public&searchPath=review": "searchPath",
    "options=-c%20search_path%3Dreview": "search_path",
    "options=-c%20jit=off%20-csearch_path=review,public": "search_path",
    "options=--search-path=review": "search_path",
    "options=-csearch_path=public%20-csearch_path=review": "search_path",
  };
  for (const [query, name] of Object.entries(refused)) {
    const message = new RegExp(`^Cannot use the "${name}" (?!.*(review|hunter2)).*"schema":`);
    assert.throws(() => read(query), { name: "TypeError", message });
    assert.equal(read(query, { schema: "pulsing" }).schemaName, "pulsing");
  }
  assert.throws(() => read("", {}, "-c search_path=review"), /"search_path"/);
  const usual = ["schema=public", "schema=pulsing", "schema=", 'search_path="$user",public'];
  for (const query of [...usual, "options=-csearch_path=public,extensions", "options=-cjit=off"]) {
    assert.equal(read(query).schemaName, "pulsing");
  }
});

test("storage: whatever takes a PostgreSQL URL refuses one that names a schema", async () => {
  const url = `postgresql://app:hunter2@127.0.0.1:${await freePort()}/shop?schema=staging`;
  const own = { backend: "postgres", backendOptions: { url } } as const;
  const logger = pul.silentLogger;
  await using system = await pul.actorSystem({ logger, storage: "memory" });
  class Counter {
    state = { count: 0 };
    add() {
      return ++this.state.count;
    }
  }
  const uses = [
    () => pul.init(variable(url)),
    () => pul.actorSystem({ logger, addr: "storage", storage: url }),
    () => pul.actorSystem({ logger, addr: "127.0.0.1:0", storage: "memory", discovery: url }),
    () => pul.actorSystem({ logger, addr: "127.0.0.1:0", storage: "memory", discovery: own }),
    () => pul.entity(Counter, { ...own, name: "Counter", system }).at("a").add(),
    () => system.queue.write("mails", own),
    () => system.queue.work("mails", () => {}, own),
  ];
  const refusal = /only the option "schema"/;
  for (const use of uses) {
    const error = await use().then(() => assert.fail(`${use}`), (error) => error);
    assert.match(error.message, refusal, `${use}`);
    assert.doesNotMatch(inspect(error), /hunter2/);
  }
  for (const flags of ["--seed storage", "--storage env", `--discovery ${url}`]) {
    const command = inThisProcess({ PULSING_STORAGE: url })(`status ${flags}`);
    assert.match((await command.error(2)).message, refusal);
  }
});

test("storage: with its own schema, it does not join the nodes of a URL in discovery", async () => {
  const url = `postgresql://app:hunter2@127.0.0.1:${await freePort()}/shop`;
  const storage = { backend: "postgres", backendOptions: { url, schema: "staging" } } as const;
  const variables = { PULSING_STORAGE: JSON.stringify(storage), PULSING_DISCOVERY: url };
  const fault = /has the schema \\?"staging.*PULSING_DISCOVERY.*PULSING_SEEDS/;
  const environment = new Map(Object.entries(variables));
  await assert.rejects(pul.init({ environment, addr: "127.0.0.1:0" }), fault);

  const notesOf = async (flags: string) => {
    const command = inThisProcess(variables)(`status --timeout 1ms ${flags}`);
    await command.code;
    return command.stderr;
  };
  assert.match(await notesOf("--json"), fault);
  assert.doesNotMatch(await notesOf("--seed storage"), fault);

  const read = (options: pul.InitOptions) => storageOf(options, pul.silentLogger);
  await assert.rejects(read({ storage, discovery: url }), fault);
  await read({ storage: variables.PULSING_STORAGE, discovery: storage });
  await read({ storage: url, discovery: url });
});

test("storage: a schema with an unexpanded variable is refused", async () => {
  const storageIn = (schema: string) => ({
    backend: "postgres",
    backendOptions: { url: URL, schema },
  });
  const unexpanded = ["${STAGE}", "$STAGE", "app_$STAGE", "app${stage}", "%STAGE%", "{{stage}}"];
  for (const schema of unexpanded) {
    await assert.rejects(readStorage(storageIn(schema)), {
      name: "TypeError",
      message: /expanded/,
    });
  }
  for (const schema of ["staging", "app$1", "OPS$APP"]) {
    assert.deepEqual(await readStorage(storageIn(schema)), storageIn(schema));
  }
});
