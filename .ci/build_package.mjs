/**
 * Builds the npm package: a few bundles, and their declarations.
 *
 * npm runs this before it packs the package, or installs it from git or a folder, because Node and
 * Deno do not run TypeScript in `node_modules`. JSR gets the sources instead.
 *
 * Each entry point of `deno.json` gets a `.js` and a `.d.ts` beside its source, which re-export from
 * `dist/`. Where nothing was built, Bun and TypeScript take the source for the missing `.js`.
 *
 * Two scripts build it: npm runs only `prepare` for git and folders, while pnpm and Yarn pack what
 * `prepack` leaves. `npm pack` also runs `--after-pack`, which removes what was built, and edits the
 * tarball with `finish_tarball.mjs`. No step writes a file that git tracks.
 *
 * @module
 */

import {
  accessSync,
  constants,
  existsSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { createRequire } from "node:module";
import { delimiter, isAbsolute, join, resolve } from "node:path";
import process from "node:process";
import { fileURLToPath, pathToFileURL } from "node:url";
import { finishTarball } from "./finish_tarball.mjs";

const ROOT = fileURLToPath(new URL("..", import.meta.url));

const { exports } = JSON.parse(readFileSync(join(ROOT, "deno.json"), "utf8"));

/** The entry points, by their paths without an extension. */
const ENTRIES = Object.fromEntries(
  Object.values(exports).map((path) => [path.slice("./".length, -".ts".length), join(ROOT, path)]),
);

/** `start_url.ts` and `thrown_place.ts` recognize the package's own files by this prefix. */
const PREFIX = "dist/pulsing_";

const WORKER = "transports/threads/worker_entry.ts";
const KEEPER = "transports/threads/keeper_entry.ts";

/**
 * The modules of each bundle. A module goes into the first bundle that lists it.
 *
 * A process pays for each file that it loads, so what is used together is one bundle. The remaining
 * modules are split at their dynamic imports, and are loaded as late as from the sources.
 * `imports` returns some modules, followed by all that they import statically.
 */
const BUNDLES = {
  common(imports) { // browsers load it, so it must not import from "node:"
    const core = imports("mod.ts");
    return imports("lib/client/mod.ts").filter((id) => core.includes(id));
  },
  core: (imports) => imports("mod.ts"),
  network: (imports) => imports("lib/actors/system/network/cluster_network.ts"),
  sockets: (imports) => imports("transports/tcp_sockets.ts"),
  // A thread starts from the URL of its entry, so an entry must not share its file.
  threads: (imports) => [...imports(WORKER).slice(1), ...imports(KEEPER).slice(1)],
  worker_entry: (imports) => imports(WORKER),
  client: (imports) => imports("lib/client/mod.ts").slice(1),
  services: (imports) =>
    imports(
      "lib/services/entity/node_entities.ts",
      "lib/services/entity/export/operations.ts",
      "lib/services/workflow/node_workflows.ts",
      "lib/services/queue/system_queues.ts",
      "lib/services/topic/system_topics.ts",
      "lib/actors/system/holds/holding.ts",
      "lib/services/entity/storage/hold_record.ts",
    ),
  // The option `storage` needs it with any backend, and older runtimes cannot load "node:sqlite".
  folder_path: (imports) => imports("lib/base/platform/folder_path.ts"),
  sqlite: (imports) => imports(...storagesOf("sqlite")),
  postgres: (imports) => imports(...storagesOf("postgres")),
  nats: (imports) => imports(...storagesOf("nats")),
  links: (imports) =>
    imports("lib/actors/system/network/storage_network.ts", "transports/postgres.ts"),
  backup: (imports) =>
    imports(
      "lib/operations/backup/system_backups.ts",
      "lib/operations/backup/memory_snapshot.ts",
      "lib/operations/storage_readers/read_only_system.ts",
    ),
  backup_sqlite: (imports) => imports(...readersOf("sqlite")),
  backup_postgres: (imports) => imports(...readersOf("postgres")),
  backup_nats: (imports) => imports(...readersOf("nats")),
  telemetry: (imports) =>
    imports(
      "lib/actors/system/telemetry/node_monitor.ts",
      "lib/actors/system/telemetry/worker_observer.ts",
    ),
  workers: (imports) =>
    imports(
      "lib/actors/system/workers/node_pool.ts",
      "lib/actors/system/workers/worker_system.ts",
      "transports/threads/worker_launch.ts",
    ),
};

clean();
if (process.argv.includes("--before-pack")) checkDestination();
else if (process.argv.includes("--after-pack")) afterPack();
else await buildAll();

/** npm skips `postpack` if it cannot write the tarball, so fail before anything is built. */
function checkDestination() {
  const folder = destination();
  try {
    accessSync(folder, constants.W_OK);
  } catch (cause) {
    throw new Error(`Cannot write the tarball into "${folder}": ${cause.code}`, { cause });
  }
}

/** `npm run postpack` and a dry run have no tarball, and `npm publish` keeps its own in memory. */
function afterPack() {
  const { npm_command: command, npm_config_dry_run: dryRun } = process.env;
  if (!["pack", "publish"].includes(command) || dryRun === "true") return;
  const { name, version } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
  const path = join(destination(), `${name.replace("@", "").replace("/", "-")}-${version}.tgz`);
  if (command === "pack" && existsSync(path)) {
    writeFileSync(path, finishTarball(readFileSync(path)));
    process.stderr.write("The tarball was edited, so its checksums differ from those of npm.\n");
  } else {
    process.stderr.write('The manual keeps dead links. Use the tarball of "npm pack" instead.\n');
  }
}

function destination() {
  const { INIT_CWD = ".", npm_config_pack_destination: folder = "." } = process.env;
  return resolve(INIT_CWD, folder);
}

function clean() {
  const bundles = existsSync(join(ROOT, "dist")) ? readdirSync(join(ROOT, "dist")) : [];
  const built = [
    ...bundles.map((name) => `dist/${name}`).filter((path) => path.startsWith(PREFIX)),
    ...Object.keys(ENTRIES).flatMap((stem) => [`${stem}.js`, `${stem}.d.ts`]),
  ];
  for (const path of built) rmSync(join(ROOT, path), { force: true });
}

async function buildAll() {
  const { build } = await importTool("rolldown");
  const { dts } = await importTool("rolldown-plugin-dts");
  const common = {
    cwd: ROOT,
    input: ENTRIES,
    external: isPackage,
    platform: "neutral",
    checks: { pluginTimings: false, ineffectiveDynamicImport: false },
  };
  await build({
    ...common,
    transform: { target: "es2024" }, // so that an old Node gets to say which version is needed
    preserveEntrySignatures: "strict",
    output: {
      dir: ROOT,
      chunkFileNames: `${PREFIX}[name].js`,
      codeSplitting: { groups: groups() },
      keepNames: true, // nodes know a class by its name
      comments: { jsdoc: false },
    },
  });
  await build({
    ...common,
    plugins: [dts({ cwd: ROOT, generator: "oxc", tsconfig: false, dtsOnly: true })],
    output: { dir: ROOT, chunkFileNames: `${PREFIX}[name].js` },
  });
}

/** The groups in which Rolldown takes {@link BUNDLES}. It prefers earlier ones. */
function groups() {
  return Object.entries(BUNDLES).map(([name, list]) => {
    let ids;
    const choose = (id, graph) => {
      ids ??= new Set(list((...paths) => staticImports(graph, paths)));
      return ids.has(id) ? name : undefined;
    };
    return { name: choose, debugName: name };
  });
}

/** Whether an import stays one. The helpers of the compiler go into the bundles. */
function isPackage(id) {
  return /^[\w@]/.test(id) && !isAbsolute(id) && !id.startsWith("@oxc-project/");
}

function storagesOf(backend) {
  return [
    `lib/services/entity/storage/${backend}/storage.ts`,
    `lib/services/queue/${backend}/storage.ts`,
  ];
}

function readersOf(backend) {
  return [
    `lib/operations/backup/${backend}_snapshot.ts`,
    `lib/operations/storage_readers/${backend}_reader.ts`,
  ];
}

function staticImports(graph, paths) {
  const ids = new Set(paths.map((path) => join(ROOT, path)));
  const gone = [...ids].find((id) => graph.getModuleInfo(id) === null);
  if (gone !== undefined) throw new Error(`Cannot bundle "${gone}": no entry point imports it`);
  for (const id of ids) {
    for (const next of graph.getModuleInfo(id)?.importedIds ?? []) ids.add(next);
  }
  return [...ids];
}

/** Imports a package that `npx` has installed. `npm pack` runs without `node_modules`. */
function importTool(name) {
  const bin = process.env.PATH.split(delimiter).find((path) => existsSync(join(path, "..", name)));
  if (bin === undefined) throw new Error(`Cannot find "${name}": run "npm run build"`);
  return import(pathToFileURL(createRequire(join(bin, "..")).resolve(name)).href);
}
