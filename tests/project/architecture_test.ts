/** The house rules of `architecture_rules.ts`, proven to bite and then held against the project. */

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import {
  apart,
  circles,
  circlesAcrossRooms,
  circlesWithTypes,
  databases,
  dataOnly,
  filePaths,
  folders,
  language,
  lateImports,
  localImports,
  names,
  packages,
  rooms,
  type Rule,
  staticImports,
  underscores,
  world,
} from "./architecture_rules.ts";
import { FOLDERS, ROOMS } from "./rooms.ts";
import { sourceTest as test } from "../harness.ts";
import { sourceFile, sourceFiles } from "../tools/source_file.ts";

const PUBLISHED = ["mod.ts", "lib", "transports"];
const EVERYTHING = [...PUBLISHED, "tests", "examples", "bench"];

interface Case {
  readonly rule: Rule;
  readonly path?: string;
  readonly bad: readonly string[];
  readonly good: readonly string[];
}

const cases: Readonly<Record<string, Case>> = {
  "the actor runtime imports nothing that is built on it": {
    rule: folders,
    path: "lib/actors/api/remote.ts",
    bad: [
      'import type { A } from "../../services/entity/entity.ts";',
      'await import("../../dashboard/own_port.ts");',
      'import "../../wiring.ts";',
      'import "../../../transports/tcp.ts";',
    ],
    good: ['import { a } from "../../base/errors.ts"; import { b } from "../link/link.ts";'],
  },
  "a file of the actor runtime that is not listed imports no database": {
    rule: databases,
    path: "lib/actors/api/remote.ts",
    bad: [
      'import { a } from "../../databases/sqlite/files.ts";',
      'await import("../../databases/postgres/pool.ts");',
    ],
    good: ['import { a } from "../../base/errors.ts";'],
  },
  "no folder imports from a later one": {
    rule: folders,
    path: "lib/services/queue/backends.ts",
    bad: [
      'import { a } from "../../operations/backup/snapshot.ts";',
      'import { a } from "../../gateway/mod.ts";',
    ],
    good: [
      'import { a } from "../../databases/nats/client.ts"; import { b } from "../../actors/wire/codec.ts";',
    ],
  },
  "imports go down only": {
    rule: rooms,
    path: "lib/actors/wire/codec.ts",
    bad: [
      'import { a } from "../actor/dispatch.ts";',
      'import type { A } from "../actor/dispatch.ts";',
      'export { a } from "../../remote/outbox.ts";',
      'const a = await import("../system/actor_system.ts");',
      'import "../../../transports/tcp.ts";',
      'import {\n  a,\n} from "../../../mod.ts";',
    ],
    good: ['import { a } from "../../base/errors.ts";', 'import { a } from "./frame.ts";'],
  },
  "transports see the base and the frame": {
    rule: rooms,
    path: "transports/tcp.ts",
    bad: [
      'import { a } from "../lib/actors/wire/codec.ts";',
      'import { a } from "../lib/actors/actor/actor_interfaces.ts";',
    ],
    good: [
      'import { a } from "../lib/actors/wire/frame.ts"; import { b } from "../lib/base/contracts/transport.ts";',
    ],
  },
  "the test kit sees the transports of its clusters": {
    rule: rooms,
    path: "lib/testing/virtual_cluster.ts",
    bad: [
      'import { a } from "../../transports/websocket.ts";',
      'import { a } from "../services/queue/queue.ts";',
    ],
    good: [
      'import { a } from "../../transports/memory.ts";',
      'const { a } = await import("../../transports/tcp.ts");',
    ],
  },
  "the test kit loads processes and sockets late": {
    rule: lateImports,
    path: "lib/testing/virtual_cluster.ts",
    bad: [
      'import { a } from "../../transports/tcp.ts";',
      'import {\n  a,\n} from "./processes/child_process.ts";',
      'import { b } from "./b.ts";\nexport { a } from "./processes/parent_process.ts";',
      'import "./processes/child_process.ts";',
    ],
    good: [
      'const { a } = await import("../../transports/tcp.ts");',
      'import type { A } from "./processes/child_process.ts";\nexport type { A } from "./processes/child_process.ts";',
      'import { a } from "../../transports/memory.ts";',
    ],
  },
  "cryptography is loaded late": {
    rule: lateImports,
    path: "lib/actors/link/links.ts",
    bad: [
      'import { a } from "./handshake/passphrase.ts";',
      'export { a } from "./handshake/passphrase.ts";',
    ],
    good: [
      'const { a } = await import("./handshake/passphrase.ts");',
      'type A = typeof import("./handshake/passphrase.ts");',
      'import { a } from "./handshake/passphrase_proofs.ts";',
    ],
  },
  "queues and topics are loaded late": {
    rule: lateImports,
    path: "mod.ts",
    bad: ['export { a } from "./lib/services/queue/system_queues.ts";'],
    good: [
      'const { a } = await import("./lib/services/topic/system_topics.ts");',
      'export { a } from "./lib/services/queue/backends.ts";',
    ],
  },
  "both ends of a process read the world, their neighbours do not": {
    rule: world,
    path: "lib/testing/processes/process_cluster.ts",
    bad: ['import process from "node:process";', "process.exit();"],
    good: [],
  },
  "an inner room sees its own room, and of its siblings those below it": {
    rule: rooms,
    path: "lib/services/queue/groups/bucket_group.ts",
    bad: [
      'import { a } from "../clients/queue_reader.ts";',
      'import { a } from "../../topic/reader.ts";',
    ],
    good: [
      'import { a } from "../storage.ts"; import { b } from "../../../actors/api/remote.ts";',
    ],
  },
  "no inner room outside the table": {
    rule: rooms,
    path: "lib/services/queue/attic/a.ts",
    bad: ["const a = 1;"],
    good: [],
  },
  "no room outside the table": {
    rule: rooms,
    path: "lib/attic/a.ts",
    bad: ["const a = 1;"],
    good: [],
  },
  "a package has one room": {
    rule: packages,
    path: "lib/actors/system/actor_system.ts",
    bad: ['import a from "left-pad";', 'import { connect } from "@nats-io/transport-node";'],
    good: ['import { a } from "../../base/errors.ts";'],
  },
  "a path into a package is in its room": {
    rule: packages,
    path: "lib/services/queue/nats/server.ts",
    bad: ['import { a } from "left-pad/index.js";', 'import { a } from "ws/wrapper.mjs";'],
    good: ['import { a } from "@nats-io/jetstream/internal";'],
  },
  "_files stay in their folder": {
    rule: underscores,
    path: "lib/actors/system/actor_system.ts",
    bad: ['import { a } from "../../../transports/_tcp_bun.ts";'],
    good: ['import { a } from "./_private.ts";'],
  },
  "nobody reads the world": {
    rule: world,
    path: "lib/actors/actor/dispatch.ts",
    bad: [
      "const a = Date.now();",
      "const a = new Date();",
      "const a = new Date;",
      "const a = Date();",
      "const a = performance.now();",
      "setTimeout(() => {}, 1);",
      "globalThis.setInterval(() => {}, 1);",
      "const later = setImmediate;",
      "const a = `${Math.random()}`;",
      "crypto.getRandomValues(a);",
      "console.error(a);",
      "const { env } = Deno;",
      "Bun.serve({});",
      "process.exit();",
      "globalThis.process?.exit();",
      "AbortSignal.timeout(1);",
      'import { a } from "node:fs";',
      'import { a } from "fs";',
    ],
    good: [
      "const a = new Date(0); a instanceof Date;",
      "queueMicrotask(() => {});",
      "this.clock.setTimer(() => {}, 1); options.console.log; this.#process.end();",
      '// Date.now()\n/* console.log */ const a = "Math.random()"; const b = /Date.now()/;',
      "interface A { process: string; crypto?: boolean }",
      "AbortSignal.any([a]);",
    ],
  },
  "late imports are outside of all calls": {
    rule: apart,
    path: "lib/services/queue/backends.ts",
    bad: ['await import("./sqlite_storage.ts");', 'load(() => import("./sqlite_storage.ts"));'],
    good: [
      'await loadOutsideCalls(() => import("./sqlite_storage.ts"));',
      'code.provide(() => import("./sqlite_storage.ts"));',
      'type A = typeof import("./sqlite_storage.ts");',
    ],
  },
  "nothing that arrives becomes code": {
    rule: dataOnly,
    path: "lib/actors/link/frame_receiver.ts",
    bad: [
      "eval(text);",
      "globalThis.eval(text);",
      "const make = new Function(text);",
      "const make = Function(text);",
      "await import(name);",
      "await import(`./${name}.ts`);",
      'const require = createRequire("/");',
      "require(name);",
      'setTimeout("go()", 1);',
    ],
    good: [
      'await import("./handshake/passphrase.ts");',
      'type A = typeof import("./handshake/passphrase.ts");',
      "Function.prototype.toString.call(body); this.import(name); x.eval(y);",
      '// eval(text)\nconst a = "new Function(text)"; const b = /eval\\(/;',
    ],
  },
  "the URL of a file is no path": {
    rule: filePaths,
    bad: [
      'const a = new URL("./a.ts", import.meta.url).pathname;',
      "const a = new URL(import.meta.url)\n  .pathname;",
      "run(new URL(`${name}.ts`, folder).pathname);",
    ],
    good: [
      'const a = fileURLToPath(new URL("./a.ts", import.meta.url));',
      "const a = new URL(request.url).pathname;",
    ],
  },
  "the language's quiet half": {
    rule: language,
    bad: [
      "let a: any;",
      "const a = b as any;",
      "function f(a: Map<string, any>): void {}",
      "type A = string | any[];",
      "// deno-lint-ignore no-explicit-any\nlet a: any;",
      "// deno-lint-ignore no-explicit-any -- one\nlet a: any;\nlet b: any;",
      "export default class A {}",
      "export { a as default };",
      "const enum A { B }",
      "class A { private a = 1; }",
      "class A { constructor(protected readonly a: string) {} }",
      "namespace A { }",
      "declare global { }",
    ],
    good: [
      'const a = { any: 1, default: 2, enum: "private x" };',
      "const a = Promise.any(b); const company: string = many; interface B { any(): void }",
      "switch (a) { default: b(); }",
      "// deno-lint-ignore no-explicit-any -- nothing is known here\nlet a: any;",
      "// any, export default\nclass A { #a = 1; }",
    ],
  },
};

for (const [title, { rule, path = "lib/actors/actor/a.ts", bad, good }] of Object.entries(cases)) {
  test(`architecture rule bites: ${title}`, () => {
    for (const text of bad) assert.notDeepEqual(rule(sourceFile(path, text)), [], text);
    for (const text of good) assert.deepEqual(rule(sourceFile(path, text)), [], text);
  });
}

test("architecture rule bites: names of files and folders", () => {
  const wrong =
    "lib/utils.ts lib/types.ts lib/actors/actor/index.ts lib/actors/actor/constants.ts src/a.ts " +
    "lib/core/a.ts lib/actorCell.ts lib/actors/actor-cell.ts tests/helpers.ts lib/Actor/a.ts " +
    "lib/actors/actor/mod.ts lib/actors/actor/__a.ts lib/actors/actor/_utils.ts tests/unit/common_test.ts";
  for (const path of wrong.split(" ")) assert.notDeepEqual(names(sourceFile(path, "")), [], path);
  const right =
    "mod.ts lib/testing/mod.ts lib/actors/actor/cell/actor_cell.ts transports/_tcp_bun.ts " +
    "tests/base/address_test.ts examples/01_counter.ts";
  for (const path of right.split(" ")) assert.deepEqual(names(sourceFile(path, "")), [], path);
});

test("architecture: the folders of lib/ import downwards, and actors/ needs no database", () => {
  holds(folders, PUBLISHED);
  holds(databases, PUBLISHED);
  assert.deepEqual(FOLDERS.slice(0, 3), ["base", "databases", "actors"]);
});

test("architecture: lib/README.md lists all that lib/ has, with the folders in their order", () => {
  const lib = new URL("../../lib/", import.meta.url);
  const entries = readdirSync(lib).filter((name) => !name.startsWith("."));
  assert.deepEqual(entries.sort(), [...FOLDERS, "README.md", "wiring.ts"].sort());
  const rows = readFileSync(new URL("README.md", lib), "utf8").matchAll(/^\| `(\w+)\//gm);
  assert.deepEqual([...new Set(Array.from(rows, ([, folder]) => folder))], FOLDERS);
});

test("architecture: imports of the published code follow the table of rooms", () => {
  holds(rooms, PUBLISHED);
  holds(packages, PUBLISHED);
});

test("architecture: a room may import only from the rooms that the table lists before it", () => {
  const order = Object.keys(ROOMS).filter((room) => room.startsWith("lib/actors/"));
  const upwards = order.flatMap((room, at) =>
    order.slice(at + 1)
      .filter((later) => ROOMS[room]?.some((name) => `${name}/`.startsWith(`${later}/`)))
      .map((later) => `${room} -> ${later}`)
  );
  assert.deepEqual(upwards, []);
});

test("architecture rule bites: circles of imports", () => {
  const closedBy = (text: string) =>
    circles([
      sourceFile("lib/a.ts", 'import { b } from "./b.ts"; import { c } from "./c.ts";'),
      sourceFile("lib/b.ts", 'export { c } from "./c.ts";'),
      sourceFile("lib/c.ts", text),
    ]);
  for (const text of ['import { a } from "./a.ts";', 'import { type A } from "./a.ts";']) {
    assert.deepEqual(closedBy(text), ["lib/a.ts -> lib/b.ts -> lib/c.ts -> lib/a.ts"]);
  }
  assert.deepEqual(closedBy('import type { A } from "./a.ts"; await import("./a.ts");'), []);
});

test("architecture: the published code has no circle of imports at run time", () => {
  assert.deepEqual(circles(sourceFiles(...PUBLISHED)), []);
});

test("architecture: no circle of imports has more than ten files, counting types", () => {
  const found = circlesWithTypes(sourceFiles(...PUBLISHED));
  assert.deepEqual(found.filter((circle) => circle.length > 10), []);
});

test("architecture rule bites: circles across inner rooms", () => {
  const closedBy = (text: string, folder = "lib/a/two") =>
    circlesAcrossRooms([
      sourceFile("lib/a/a.ts", 'import { b } from "./one/b.ts";'),
      sourceFile("lib/a/one/b.ts", `import { c } from "../../../${folder}/c.ts";`),
      sourceFile(`${folder}/c.ts`, text),
    ]);
  for (const text of ['import type { A } from "../a.ts";', 'await import("../a.ts");']) {
    assert.deepEqual(closedBy(text), ["lib/a/one, lib/a/two"]);
  }
  assert.deepEqual(closedBy(""), []);
  assert.deepEqual(closedBy('import type { A } from "../../a.ts";', "lib/a/one/deep"), []);
});

test("architecture: no circle of types or late imports spans two inner rooms", () => {
  // The known circles, which are closed only by types. Do not add to the list.
  assert.deepEqual(circlesAcrossRooms(sourceFiles(...PUBLISHED)), [
    "lib/actors/actor/calls, lib/actors/actor/classes", // a reference makes proxies, and a proxy has a reference
  ]);
});

test("architecture: messages and references do not know the cell, not even as a type", () => {
  const imports = new Map(
    sourceFiles("lib/actors/actor").map((file) => [file.path, localImports(file)]),
  );
  const known = new Set(
    [...imports.keys()].filter((path) => path.startsWith("lib/actors/actor/calls/")),
  );
  for (const path of known) for (const next of imports.get(path) ?? []) known.add(next);
  assert.ok(known.has("lib/actors/actor/actor_ref.ts"));
  assert.deepEqual([...known].filter((path) => path.startsWith("lib/actors/actor/cell/")), []);
});

test("architecture: the only state at the top of lib/ai is the map of the runs' agents", () => {
  const state =
    /^(?:export )?(?:let|var) \w+|^(?:export )?const \w+[^=\n]*= (?:new (?!AsyncScope)|\[\]|\{\})/gm;
  const found = sourceFiles("lib/ai").flatMap(({ code }) => code.match(state) ?? []);
  assert.deepEqual(found, ["const agents = new "]);
});

test("architecture: _files are imported from their own folder", () =>
  holds(underscores, EVERYTHING));

test("architecture: files and folders have names of the house", () => holds(names, EVERYTHING));

test("architecture: nobody reads the world directly", () => holds(world, PUBLISHED));

// Promise in reference/clusters.md: Data only
test("architecture: nothing that arrives is evaluated or imported", () => {
  holds(dataOnly, PUBLISHED);
});

test("architecture: processes, sockets and cryptography are loaded late", () => {
  holds(lateImports, PUBLISHED);
});

test("architecture: importing the package loads no links, gossip, pool, sockets or packages", () => {
  const loaded = loadedWith("mod.ts");
  assert.ok(loaded.has("lib/actors/actor/cell/actor_cell.ts"));
  const heavy = /\/(?:links?|handshake_messages|cluster|view_tables|worker_pool|listener)\.ts$/;
  assert.deepEqual([...loaded].filter((path) => heavy.test(path)), []);
  // On Deno, "node:process" alone takes two thirds of the time of an empty script.
  assert.deepEqual([...loaded].filter((path) => !path.endsWith(".ts")), ["node:async_hooks"]);
});

test("architecture: a node with a port loads a bounded number of modules", () => {
  const loaded = loadedWith(
    "mod.ts",
    "lib/actors/node/network/cluster_network.ts",
    "transports/tcp_sockets.ts",
  );
  // Each module adds to the start. Before raising the bound, see whether a module can be loaded late.
  assert.ok(loaded.size <= 279, `${loaded.size} modules`);
});

test("architecture: only one file imports the values of each npm module", () => {
  // Deno checks `node_modules` at each start, once for every such import in a late module.
  // No import of "mod.ts" leads to lib/ai, not even a late one.
  const files = sourceFiles(...PUBLISHED).filter(({ path }) => !path.startsWith("lib/ai/"));
  const names = files.flatMap((file) => [...new Set(staticImports(file))])
    .filter((name) => !name.endsWith(".ts") && !name.startsWith("node:"));
  assert.ok(names.includes("@nats-io/jetstream"));
  assert.deepEqual(names.filter((name, index) => names.indexOf(name) < index), []);
});

test("architecture: what is loaded late is loaded outside of all calls", () => {
  holds(apart, PUBLISHED);
});

test("architecture: no unexplained any, default export, enum, private or namespace", () => {
  holds(language, EVERYTHING);
});

test("architecture: no URL of a file is used as a path", () => holds(filePaths, EVERYTHING));

test("architecture: property tests get fast-check from the module that sets its seed", () => {
  const importers = sourceFiles("tests").filter(({ imports }) => imports.includes("fast-check"));
  assert.deepEqual(importers.map(({ path }) => path), ["tests/tools/properties.ts"]);
});

/** These modules, and all files, packages and built-ins that are loaded together with them. */
function loadedWith(...paths: readonly string[]): ReadonlySet<string> {
  const imports = new Map(
    sourceFiles(...PUBLISHED).map((file) => [file.path, staticImports(file)]),
  );
  const loaded = new Set(paths);
  for (const path of loaded) for (const next of imports.get(path) ?? []) loaded.add(next);
  return loaded;
}

function holds(rule: Rule, places: readonly string[]): void {
  const files = sourceFiles(...places);
  assert.ok(files.length > 10, "the scan found the project's files");
  assert.deepEqual(files.flatMap(rule), []);
}
