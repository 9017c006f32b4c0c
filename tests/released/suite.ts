/**
 * Finds the tests of the release that can run with today's sources: those that use its public API.
 *
 * @module
 */

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { cp, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path/posix";
import { ROOT, sourceFile } from "../source_file.ts";

/** Modules of the release whose place today's take: the entry points, and what they export. */
const PUBLIC: readonly string[] = [
  ...["mod.ts", "lib/system/messaging.ts", "lib/testing/mod.ts"],
  "lib/errors.ts",
  ...["transports/memory.ts", "transports/tcp.ts", "transports/websocket.ts"],
];

/** Inner modules with which tests look at a system, and where they are today. */
const PROBES: Readonly<Record<string, string>> = {
  "lib/actor/context.ts": "lib/actor/current_call.ts",
  "lib/actor/proxy.ts": "lib/actor/classes/proxy.ts",
  "lib/system/key_owners.ts": "tests/released/key_owners.ts",
  "lib/system/spawning.ts": "lib/system/spawning.ts",
  "lib/transport.ts": "lib/contracts/transport.ts",
  "lib/wire/message.ts": "lib/wire/typed_message.ts",
  "tests/leak/bare_node.ts": "tests/leak/bare_node.ts",
};

/** Modules of the release that its tests use as tools, to wait or to start processes. */
const TOOLS: readonly string[] = [
  ...["lib/address.ts", "lib/clock.ts", "lib/limits.ts", "lib/logger.ts", "lib/random.ts"],
  ...["lib/cluster/settings.ts", "lib/queue/bucket_name.ts", "lib/wire/frame.ts"],
  ...["lib/testing/child_process.ts", "lib/testing/until.ts"],
];

/** The other folders test single modules, the wire, or the speed of the machine. */
const FOLDERS: readonly string[] = ["distances", "integration", "interop", "simulation"];

/** Changes to the copied tests: file, text, and its replacement. */
const PATCHES: readonly (readonly [string, string, string])[] = [
  // Such names throw only when they are called. The case is a part of the test of every distance,
  // so listing those tests as outdated would hide all other cases.
  [
    "tests/distances/call_cases.ts",
    '() => loose._secret, () => Reflect.get(subject, "missing")',
    '() => loose._secret(), () => Reflect.get(subject, "missing")()',
  ],
  ["tests/integration/kubernetes_test.ts", '"../../deno.json"', '"../../../deno.json"'],
  ["tests/integration/watch_limits_test.ts", "cell.life.ties", "cell.lifecycle.relationCount"],
  // Off a terminal, a line of the log begins with its time now.
  ["tests/integration/stuck_worker_test.ts", 'startsWith("pulsing ")', 'includes("Z pulsing ")'],
  // One test loads modules while its clock stands still. On Bun it hangs with the release too.
  [
    "tests/integration/life_faults_test.ts",
    "\ntest(",
    '\nawait (await import("../../../lib/system/services/lazy_services.ts")).loadServices();\ntest(',
  ],
];

/** Copies the release into a folder of the checkout, with today's sources behind its public modules. */
export async function copySuite(release: string, folder: string): Promise<void> {
  for (const place of ["README.md", "examples", "lib", "tests", "transports"]) {
    await cp(join(release, place), join(folder, place), { recursive: true });
  }
  for (const file of [...PUBLIC, ...Object.keys(PROBES)]) {
    const today = join(ROOT, PROBES[file] ?? file);
    await writeFile(join(folder, file), `export * from ${JSON.stringify(today)};\n`);
  }
  for (const [file, text, replacement] of PATCHES) {
    const path = join(folder, file);
    await writeFile(path, readFileSync(path, "utf8").replace(text, replacement));
  }
}

/** The test files of the release, divided by whether they need its inner modules. */
export function suiteFiles(release: string): Record<"usable" | "internal", readonly string[]> {
  const files = FOLDERS
    .flatMap((name) =>
      readdirSync(join(release, "tests", name)).map((file) => `tests/${name}/${file}`)
    )
    .filter((file) => file.endsWith("_test.ts"))
    .sort();
  const internal = files.filter((file) => needsInternals(release, file));
  return { usable: files.filter((file) => !internal.includes(file)), internal };
}

function needsInternals(release: string, test: string): boolean {
  const files = new Set([test]);
  for (const file of files) {
    if (PUBLIC.includes(file) || file in PROBES || TOOLS.includes(file)) continue;
    if (/^(?:lib|transports)\//.test(file)) return true;
    for (const used of filesUsedBy(release, file)) files.add(used);
  }
  return false;
}

/** The modules that a file imports at run time, and the scripts that it starts. */
function filesUsedBy(release: string, file: string): string[] {
  const text = readFileSync(join(release, file), "utf8").replace(/^import type [^;]+;/gm, "");
  return [...sourceFile(file, text).literals.values()]
    .filter(({ value }) => /^\.\.?\/.+\.ts$/.test(value))
    .map(({ value }) => join(dirname(file), value))
    .filter((used) => existsSync(join(release, used)));
}
