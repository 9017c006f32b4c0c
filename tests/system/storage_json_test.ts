/** JSON in `PULSING_STORAGE`, and URLs that name a schema, as far as they need no server. */

import assert from "node:assert/strict";
import { inspect } from "node:util";
import { readStorage, storageOf } from "../../lib/actors/system/options/default_storage.ts";
import { type LogEntry, loggerOf } from "../../lib/base/platform/logger.ts";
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

test("storage: each way to name a schema in a URL gets a warning, unless that is a usual one", () => {
  const warningFor = (query: string, others: object = {}, PGOPTIONS = "") =>
    postgresOptions({ url: `${URL}?${query}`, ...others }, new Map([["PGOPTIONS", PGOPTIONS]]))
      .schemaWarning;
  const ignored = {
    "schema=review": "schema",
    "currentSchema=review,public": "currentSchema",
    "search_path=review": "search_path",
    "schema=public&searchPath=review": "searchPath",
    "options=-c%20search_path%3Dreview": "search_path",
    "options=-c%20jit=off%20-csearch_path=review,public": "search_path",
    "options=--search-path=review": "search_path",
  };
  for (const [query, name] of Object.entries(ignored)) {
    assert.match(warningFor(query) ?? "", new RegExp(`^the "${name}" .* "pulsing".*"schema":`));
    assert.doesNotMatch(warningFor(query) ?? "", /review|hunter2/);
    assert.equal(warningFor(query, { schema: "pulsing" }), undefined);
  }
  assert.match(warningFor("", {}, "-c search_path=review") ?? "", /"search_path"/);
  const usual = ["schema=public", "schema=pulsing", "schema=", 'search_path="$user",public'];
  for (const query of [...usual, "options=-csearch_path=public,extensions", "options=-cjit=off"]) {
    assert.equal(warningFor(query), undefined, query);
  }
});

test("storage: init warns of the schema in a URL, and starts", async () => {
  const logged: LogEntry[] = [];
  const logger = loggerOf((entry) => logged.push(entry));
  const database = crypto.randomUUID(); // a process warns once for each URL
  const url = `postgresql://app:hunter2@127.0.0.1:${await freePort()}/${database}?schema=staging`;
  await using _system = await pul.init({ ...variable(url), logger });
  const warnings = logged.filter(({ message }) => message.includes('"schema"'));
  assert.deepEqual(warnings.map(({ level }) => level), ["warn"]);
  assert.doesNotMatch(inspect(warnings), /hunter2/);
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

test("storage: a schema with an unexpanded variable stays in use, with a warning", async () => {
  const unexpanded = ["${STAGE}", "$STAGE", "app_$STAGE", "app${stage}", "%STAGE%", "{{stage}}"];
  for (const [index, schema] of [...unexpanded, "staging", "app$1", "OPS$APP"].entries()) {
    const entries: LogEntry[] = [];
    const storage = { backend: "postgres", backendOptions: { url: `${URL}_${index}`, schema } };
    const logger = loggerOf((entry) => void entries.push(entry), "system");
    assert.deepEqual(await readStorage(JSON.stringify(storage), logger), storage);
    const said = entries.map(({ level, message }) => [level, message.includes(schema)]);
    assert.deepEqual(said, unexpanded.includes(schema) ? [["warn", true]] : [], schema);
    assert.ok(!inspect(entries).includes("hunter2"));
  }
});
