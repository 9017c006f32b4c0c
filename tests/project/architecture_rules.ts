/**
 * The house rules that are checked on the source itself: who may import whom, how files are
 * called, who may read the world, and which constructs of the language are not used.
 *
 * Each rule takes one file and tells what is wrong with it.
 */

import { builtinModules } from "node:module";
import { posix } from "node:path";
import { lineAt, type SourceFile } from "../tools/source_file.ts";
import { DATABASE_USERS, FOLDERS, INNER_ROOMS, ROOMS } from "./rooms.ts";

/** Finds what breaks one rule in a file; nothing found is an empty list. */
export type Rule = (file: SourceFile) => string[];

/** The npm packages of the published code, and the folders that hide each. */
const PACKAGES: Readonly<Record<string, string | readonly string[]>> = {
  "@nats-io/jetstream": [
    "lib/databases/nats",
    "lib/services/queue/nats",
    "lib/services/entity/storage/nats",
  ],
  "@nats-io/transport-node": [
    "lib/databases/nats",
    "lib/services/queue/nats",
    "lib/services/entity/storage/nats",
  ],
  "@opentelemetry/api": "lib/actors/telemetry",
  "ai": ["", "/answer", "/chat", "/history", "/model", "/telemetry", "/tools"].map((room) =>
    `lib/ai${room}`
  ),
  "asn1js": "transports/sockets",
  "eventsource-parser": "lib/openai/upstream",
  "croner": "lib/services/entity",
  "hono": "lib/http",
  "pg": "lib/databases/postgres",
  "pkijs": "transports/sockets",
  "ws": "transports/websockets",
};

/**
 * Who may read the world: the platform, the runtime's checksum, memory and key derivation,
 * the sockets, the files of queues and entities, and both ends of a process.
 */
const WORLD_READERS =
  /^(?:lib\/base\/platform\/|transports\/|lib\/(?:(?:actors|base|databases|operations|services)\/)?(?:cli\/(?:arguments|machine\/\w+)|http\/request_body|link\/handshake\/passphrase|testing\/(?:processes\/(?:child|parent)_process|machine\/(?:globals|outside_world|global_patching|timers)|series\/test_process|time\/real_time)|bootstrap\/ray\/(?:gcs_client|head)|python\/(?:python_process|child_node)|nats\/transport|postgres\/(?:connection|driver)|backup\/sqlite_snapshot|(?:queue\/)?sqlite\/files|sqlite\/(?:checkpoints|disk_reserve|log_sync|connection|erasing)|entity\/storage\/sqlite\/file)\.ts$)/;

/** What `lib/wiring.ts` provides. */
const HIGHER_MODULES =
  /^lib\/(?:services\/(?:queue|topic)\/system_\w+|(?:python|dashboard|actors\/pool|operations\/(?:backup|storage_readers))\/\w+)\.ts$/;

const LATE_IN_A_NODE =
  /^lib\/(?:actors\/link\/handshake\/passphrase|base\/platform\/termination|actors\/telemetry\/\w+)\.ts$/;

/**
 * What a room loads only when it is used: whoever simulates starts no process, who has no
 * passphrase needs no cryptography and no certificates, a node whom only nodes call no HTTP, and a
 * queue in memory no database. Most programs use neither queues nor topics.
 */
const LOADED_LATE: Readonly<Record<string, RegExp>> = {
  "mod.ts": HIGHER_MODULES,
  "lib/wiring.ts": HIGHER_MODULES,
  "lib/services/entity":
    /^lib\/(?:(?:databases|services\/entity\/storage)\/(?:sqlite|nats|postgres)\/\w+|services\/entity\/(?:node_entities|workflow_support))\.ts$/,
  "lib/services/workflow":
    /^lib\/services\/workflow\/(?!(?:workflow|run_class|run_handle|workflow_types|workflow_options)\.ts$)/,
  "lib/actors/link": /^lib\/actors\/link\/handshake\/passphrase\.ts$/,
  "lib/openai":
    /^lib\/(?:openai\/upstream\/(?:server_(?:watch|events|dialect)|forwarded_dialect|model_server|offer)|base\/platform\/direct_request)\.ts$/,
  "lib/services/queue": /^lib\/(?:databases|services\/queue)\/(?:sqlite|nats|postgres)\/\w+\.ts$/,
  "lib/actors/node": LATE_IN_A_NODE,
  "lib/actors/names": LATE_IN_A_NODE,
  "lib/actors/holds": LATE_IN_A_NODE,
  "lib/actors/placement": LATE_IN_A_NODE,
  "lib/actors/system": LATE_IN_A_NODE,
  "lib/actors/api": LATE_IN_A_NODE,
  "lib/actors/bootstrap": /^lib\/actors\/bootstrap\/(?:ray\/ray|torchrun\/torchrun|discovery)\.ts$/,
  "transports":
    /^transports\/(?:sockets\/(?:certificates|tls)|port\/web\w+|websockets\/websocket_\w+)\.ts$/,
  "lib/testing":
    /^(?:lib\/testing\/processes\/(?:child|parent)_process|lib\/actors\/link\/handshake\/passphrase|transports\/tcp)\.ts$/,
};

/** The folders of `lib/` that hold several rooms. Each of the others is one room. */
const GROUP = /^(?:actors|base|databases|operations|services)$/;

/** The published files that lie in no room, because they put the rooms together. */
const ABOVE_ROOMS = ["mod.ts", "lib/wiring.ts"];

const STATIC_IMPORT =
  /(?<![.\w$])(?:import|export)\b(?!\s*type\b)\s*(?:[\w*{][^;"'`()]*?\bfrom\s*)?(?=["'`])/g;

const WORLD: readonly RegExp[] = [
  /\bDate\s*\.\s*now\b|\bnew\s+Date\s*(?:\(\s*\)|(?![\s(]))|(?<!\bnew\s+|[.\w$#])Date\s*\(/g,
  /\bTemporal\s*\.\s*Now\b|\bAbortSignal\s*\.\s*timeout\b|\bMath\s*\.\s*random\b/g,
  /(?:\bglobalThis\s*(?:\?\.|\.)\s*|(?<![.\w$#]))(?:set|clear)(?:Timeout|Interval|Immediate)\b/g,
  /(?:\bglobalThis\s*(?:\?\.|\.)\s*|(?<![.\w$#]))(?:performance|crypto|console|Deno|Bun|process)(?=\s*(?:\?\.|[.[;]))/g,
];

/** What makes code of data. */
const EVALUATION: readonly RegExp[] = [
  /(?<![.\w$#])eval\s*\(|\bglobalThis\s*(?:\?\.|\.)\s*eval\b/g,
  /\bnew\s+Function\b|(?<![.\w$#])Function\s*\(/g,
  /(?<![.\w$#])importScripts\b|\bcreateRequire\b|(?<![.\w$#])require\s*\(/g,
  /\bset(?:Timeout|Interval)\s*\(\s*["'`]/g,
];

/** Where a module is imported whose name is not written there, and who names it. */
const NAMED_ELSEWHERE: readonly string[] = [
  "lib/cli/machine/user_module.ts", // the user, on the command line
  "lib/actors/placement/workers/parent_node.ts", // the code of this process, with `remote(cls, { module })`
];

const LANGUAGE: Readonly<Record<string, RegExp>> = {
  "the type any": /(?:[:<|&,=]|\bas|\bextends|\bkeyof)\s*any\b(?!\s*[(.:?])/g,
  "a default export": /\bexport\s+default\b|\bas\s+default\b/g,
  "an enum": /(?<![.\w$#])enum\s+\w+\s*\{/g,
  "a private member": /(?<![.\w$#])(?:private|protected)\s+[\w#[*]/g,
  "a namespace": /(?<![.\w$#])namespace\s+\w[\w.]*\s*\{|\bdeclare\s+global\b/g,
};

/** Deno loads a lint plugin only from a default export. */
const LINT_PLUGIN = "tests/tools/lint_plugin.ts";

const ANY_EXCUSED = /^\s*\/\/ deno-lint-ignore no-explicit-any -- \w/;

const FILE_NAME = /^_?[a-z0-9]+(?:_[a-z0-9]+)*\.ts$/;
const FOLDER_NAME = /^[a-z0-9]+(?:_[a-z0-9]+)*$/;
const VAGUE_NAMES = ["src", "util", "utils", "helper", "helpers", "common", "core", "shared"];
const BANNED_FILES = ["types.ts", "constants.ts", "index.ts"];
const BARRELS = [
  "mod.ts",
  "lib/ai/mod.ts",
  "lib/cli/mod.ts",
  "lib/client/mod.ts",
  "lib/dashboard/mod.ts",
  "lib/gateway/mod.ts",
  "lib/openai/mod.ts",
  "lib/testing/mod.ts",
];

/** No folder of `lib/` imports from a later one. */
export const folders: Rule = (file) => {
  const own = folderOf(file.path);
  if (own === undefined) return [];
  if (!FOLDERS.includes(own)) return [`${file.path}: the folder "${own}" is not in the table`];
  const allowed = FOLDERS.slice(0, FOLDERS.indexOf(own) + 1);
  // What lies outside of the folders is for entry points alone; the table of rooms says for which.
  const isRefused = (folder: string | undefined) =>
    folder === undefined ? GROUP.test(own) : !allowed.includes(folder);
  return localImports(file)
    .filter((target) => isRefused(folderOf(target)))
    .map((target) => `${file.path}: may not import ${target}, which lies above it`);
};

/** The actor runtime needs no database, except in the files of `DATABASE_USERS`. */
export const databases: Rule = (file) => {
  if (folderOf(file.path) !== "actors" || DATABASE_USERS.includes(file.path)) return [];
  return localImports(file)
    .filter((target) => folderOf(target) === "databases")
    .map((target) => `${file.path}: may not import ${target}, see DATABASE_USERS in rooms.ts`);
};

/** Imports go down only, as in the tables of rooms. */
export const rooms: Rule = (file) => {
  const room = roomOf(file.path);
  if (room === undefined) return [];
  const inner = posix.dirname(file.path);
  if (!(room in ROOMS)) return [`${file.path}: the room "${room}" is not in the table`];
  if (inner !== room && !(inner in INNER_ROOMS)) {
    return [`${file.path}: the inner room "${inner}" is not in the table`];
  }
  return localImports(file)
    .filter((target) => !isAllowed(target, room, inner))
    .map((target) => `${file.path}: may not import ${target}`);
};

function isAllowed(target: string, room: string, inner: string): boolean {
  const folder = posix.dirname(target);
  const allows = (names: readonly string[] = [], name = "") =>
    [name, target].some((one) => names.includes(one));
  if (folderOf(target) === "base" && !room.startsWith("lib/base")) return true;
  if (roomOf(target) === "lib/base/contracts") return room !== "lib/base";
  if (roomOf(target) !== room) return allows(ROOMS[room], roomOf(target));
  return folder === inner || folder === room || inner === room ||
    allows(INNER_ROOMS[inner], folder);
}

/** The published code imports only npm packages it names, each in the room that hides it. */
export const packages: Rule = (file) => {
  if (roomOf(file.path) === undefined) return [];
  return file.imports
    .filter((name) => !name.startsWith(".") && !isBuiltin(name))
    .filter((name) => ![PACKAGES[packageOf(name)]].flat().includes(posix.dirname(file.path)))
    .map((name) => `${file.path}: may not import the package "${name}"`);
};

/** A file that starts with `_` is imported from its own folder only. */
export const underscores: Rule = (file) =>
  localImports(file)
    .filter((target) => posix.basename(target).startsWith("_"))
    .filter((target) => posix.dirname(target) !== posix.dirname(file.path))
    .map((target) => `${file.path}: may not import ${target} of another folder`);

/** Files and folders are `snake_case` and say what they hold. */
export const names: Rule = ({ path }) => {
  const parents = path.split("/");
  const name = parents.pop() ?? "";
  const stem = name.replace(/^_|(?:_test)?\.ts$/g, "");
  const wrong = !FILE_NAME.test(name) || BANNED_FILES.includes(name) ||
    parents.some((folder) => !FOLDER_NAME.test(folder)) ||
    [stem, ...parents].some((part) => VAGUE_NAMES.includes(part)) ||
    (name === "mod.ts" && !BARRELS.includes(path));
  return wrong ? [`${path}: is not a name of this house`] : [];
};

/** Time, timers, randomness, the console and the runtime come in through parameters. */
export const world: Rule = (file) => {
  if (!isPublished(file.path)) return [];
  if (WORLD_READERS.test(file.path)) return [];
  return [
    ...WORLD.flatMap((pattern) => findAll(file, pattern)).map((found) => `${found} is the world`),
    ...file.imports.filter(isBuiltin).map((name) => `${file.path}: may not import "${name}"`),
  ];
};

/**
 * Nothing that arrives becomes code: no text is evaluated, and what is imported late is named in
 * the source.
 */
export const dataOnly: Rule = (file) => {
  if (!isPublished(file.path)) return [];
  const imports = [...file.code.matchAll(/(?<![.\w$#])import\s*\(\s*/g)]
    .filter(() => !NAMED_ELSEWHERE.includes(file.path))
    .filter((match) => isOpen(file.literals.get(match.index + match[0].length)?.value))
    .map(({ index }) => `${file.path}:${lineAt(file, index)}: imports what is not named there`);
  const found = EVALUATION.flatMap((pattern) => findAll(file, pattern));
  return [...imports, ...found.map((text) => `${text} makes code of data`)];
};

/** Heavy files are imported only where they are used. */
export const lateImports: Rule = (file) => {
  const late = LOADED_LATE[roomOf(file.path) ?? file.path];
  if (late === undefined || late.test(file.path)) return [];
  return staticImports(file)
    .filter((target) => late.test(target))
    .map((target) => `${file.path}: may import ${target} only where it is used`);
};

/** What is imported late is imported outside of all calls: a runtime mixes them up otherwise. */
export const apart: Rule = (file) => {
  if (!isPublished(file.path) || roomOf(file.path) === "lib/testing") return [];
  if (NAMED_ELSEWHERE.includes(file.path)) return [];
  return findAll(
    file,
    /(?<![.\w$#]|\btypeof |\b(?:loadOutsideCalls|LateModule|provide)\(\s*\(\) =>\s+)import\s*\(/g,
  )
    .map((found) => `${found} is not in loadOutsideCalls`);
};

/** No default export, enum, `private` or namespace, and no `any` without a written reason. */
export const language: Rule = (file) =>
  Object.entries(LANGUAGE)
    .filter(([what]) => what !== "a default export" || file.path !== LINT_PLUGIN)
    .flatMap(([what, pattern]) =>
      findAll(withoutExcused(file), pattern).map((found) => `${found} is ${what}`)
    );

/** The `pathname` of a file's URL is no path: it has `%20` for a space, and `/C:` on Windows. */
export const filePaths: Rule = (file) =>
  findAll(file, /\bnew URL\([^;()]*(?:import\.meta\.url|[fF]older|root|ROOT),?\s*\)\s*\.pathname/g)
    .map((found) => `${found} is no path, use fileURLToPath`);

/** Blanks the lines whose `any` is excused by the linter's directive with a reason. */
function withoutExcused(file: SourceFile): SourceFile {
  const lines = file.text.split("\n");
  const code = file.code.split("\n").map((line, index) =>
    ANY_EXCUSED.test(lines[index - 1] ?? "") ? line.replace(/\bany\b/g, "   ") : line
  );
  return { ...file, code: code.join("\n") };
}

/** Whether a name is none of the source, or has a hole. */
function isOpen(name: string | undefined): boolean {
  return name === undefined || name.includes("…");
}

/** The outer room of a file. */
function roomOf(path: string): string | undefined {
  if (path.startsWith("transports/")) return "transports";
  const folder = folderOf(path);
  if (folder === undefined) return undefined;
  return (GROUP.test(folder) ? /^lib\/\w+\/\w+(?=\/)/.exec(path)?.[0] : undefined) ??
    `lib/${folder}`;
}

/** The folder of `lib/` in which a file lies. */
function folderOf(path: string): string | undefined {
  return /^lib\/(\w+)\//.exec(path)?.[1];
}

function isPublished(path: string): boolean {
  return roomOf(path) !== undefined || ABOVE_ROOMS.includes(path);
}

export function localImports(file: SourceFile): string[] {
  return file.imports
    .filter((name) => name.startsWith("."))
    .map((name) => posix.join(posix.dirname(file.path), name));
}

/** Finds the circles among the imports that exist at run time, each as the paths along it. */
export function circles(
  files: readonly SourceFile[],
): string[] {
  const unvisited = new Map(files.map((file) => [file.path, staticImports(file)]));
  const visit = (path: string, trail: readonly string[]): string[] => {
    if (trail.includes(path)) return [[...trail.slice(trail.indexOf(path)), path].join(" -> ")];
    const imports = unvisited.get(path) ?? [];
    unvisited.delete(path);
    return imports.flatMap((next) => visit(next, [...trail, path]));
  };
  return files.flatMap(({ path }) => visit(path, []));
}

/**
 * Finds the groups of files in which each leads to all the others.
 *
 * Imports of types and late imports count too: a reader has to follow them all.
 */
export function circlesWithTypes(files: readonly SourceFile[]): string[][] {
  const imports = new Map(files.map((file) => [file.path, localImports(file)]));
  const reachable = new Map(files.map(({ path }) => [path, reachableFrom(path, imports)]));
  const found = new Map<string, string[]>();
  for (const [path, targets] of reachable) {
    const circle = [...targets].filter((target) => reachable.get(target)?.has(path)).sort();
    if (circle.length > 0) found.set(circle.join(), circle);
  }
  return [...found.values()];
}

/**
 * Finds the circles that span several inner rooms, each as the list of those rooms. A folder inside
 * an inner room counts as part of it.
 */
export function circlesAcrossRooms(files: readonly SourceFile[]): string[] {
  return circlesWithTypes(files)
    .map((circle) => new Set(circle.flatMap((member) => innerRoomOf(member) ?? [])))
    .filter((inner) => inner.size > 1)
    .map((inner) => [...inner].join(", "))
    .sort();
}

function reachableFrom(path: string, imports: ReadonlyMap<string, readonly string[]>): Set<string> {
  const reached = new Set(imports.get(path));
  for (const one of reached) for (const next of imports.get(one) ?? []) reached.add(next);
  return reached;
}

/** The inner room of a file; `undefined` if it lies directly in its room. */
function innerRoomOf(path: string): string | undefined {
  return RegExp(`^${roomOf(path)}/\\w+(?=/)`).exec(path)?.[0];
}

/** What is loaded together with a file: paths of files, and names of packages and built-ins. */
export function staticImports(file: SourceFile): string[] {
  return [...file.code.matchAll(STATIC_IMPORT)]
    .map((match) => file.literals.get(match.index + match[0].length)?.value ?? "")
    .map((name) => name.startsWith(".") ? posix.join(posix.dirname(file.path), name) : name);
}

/** The package of a path into it. */
function packageOf(name: string): string {
  return name.split("/", name.startsWith("@") ? 2 : 1).join("/");
}

function isBuiltin(name: string): boolean {
  return name.startsWith("node:") || name.startsWith("bun:") || builtinModules.includes(name);
}

function findAll(file: SourceFile, pattern: RegExp): string[] {
  return [...file.code.matchAll(pattern)].map(({ index, 0: found }) =>
    `${file.path}:${lineAt(file, index)}: "${found.replace(/\s+/g, " ")}"`
  );
}
