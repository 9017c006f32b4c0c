/**
 * `pulsing entity`: lists, shows, deletes, exports and imports entities, the actors whose state is
 * stored by key. With `--storage`, the actions that only read work without a running node.
 */

import { entity as entitiesNamed } from "../../services/entity/entity.ts";
import type {
  EntityManagement,
  ExportOptions,
  KeysOptions,
  TransferProgress,
} from "../../services/entity/export/entity_management.ts";
import { WORKFLOW_PREFIX } from "../../services/entity/key.ts";
import {
  collectionsOf,
  collectionSummary,
  type EntityClass,
  entityClasses,
  findClass,
  PAGE_ITEMS,
  parseKey,
  parsePrefixes,
  shownKey,
  storedEntity,
} from "../../operations/queries/entity_queries.ts";
import { bytes, counted } from "../../operations/queries/number_formats.ts";
import { preview } from "../../operations/queries/plain_value.ts";
import type { ActorSystem } from "../../actors/system/actor_system.ts";
import { loadOutsideCalls } from "../../base/platform/async_scope.ts";
import { hostOf } from "../../actors/node/services/service_host.ts";
import {
  type Action,
  chooseAction,
  type Command,
  type CommandVisitor,
  type Invocation,
  withoutHosts,
} from "../command.ts";
import { isStandardOutput, openInput, withFile, writeTo } from "../machine/files.ts";
import { CommandError, UNCHANGED } from "../exit_codes.ts";
import { Progress } from "../output.ts";
import { notInStorage, STORAGE_FLAG } from "../storage_flag.ts";
import { type Column, figure, table } from "../text/table.ts";
import { quoted } from "../text/style.ts";

const PREVIEW_LENGTH = 200;

const COLUMNS: readonly Column<EntityClass>[] = [
  { title: "CLASS", rank: 0, cell: ({ name }) => name },
  { title: "BACKEND", rank: 1, cell: ({ backend }) => backend },
  figure("HOSTS", 2, ({ hosts }) => hosts),
  figure("AWAKE", 0, ({ awake }) => awake),
  figure("ASLEEP", 0, ({ asleep }) => asleep),
];

/** A class that some node hosts, and the command that has found it. */
interface Found extends Invocation {
  readonly name: string;
  readonly key: string;
  readonly system: ActorSystem;
  readonly entities: EntityManagement;
}

/**
 * `chooseAction` refuses the flags of other actions, and `--storage` unless `isReading` is set. So
 * the command can always open a storage for reading. `words` is 1 for a class, 2 with a key.
 */
const ACTIONS = {
  delete: { run: remove, words: 2, flags: ["delete"] },
  export: {
    run: exportTo,
    words: 1,
    hasOptionalWord: true,
    flags: ["export", "prefix", "allow-partial"],
    isReading: true,
  },
  import: { run: importFrom, words: 1, flags: ["import", "replace", "from"] },
  items: {
    run: showItems,
    words: 2,
    flags: ["items", "after", "limit"],
    verb: "read items",
    isReading: true,
  },
  show: { run: show, words: 2, flags: [], isReading: true },
  list: { run: list, words: 1, flags: ["prefix", "limit"], isReading: true },
} satisfies Record<string, Action<Found>>;

export const entity: Command = {
  name: "entity",
  usage: "[class] [key]",
  summary: "List, show, delete, export and import entities",
  details:
    "Without a class, lists the classes. With one, lists its stored keys; with a key, shows what is stored for it, with a page of each list and map. A key is a word, or a JSON list of strings.",
  flags: {
    prefix: { value: "key", help: "List or export only the keys with this prefix" },
    "allow-partial": {
      help: "Let --export take keys that only begin with --prefix, such as acme-corp for acme",
    },
    limit: { value: "n", help: "List only the first n keys, or up to 1000 items instead of 20" },
    items: { value: "field", help: "Print a page of a stored list or map, with whole values" },
    after: { value: "key", help: "With --items: continue after this index or key" },
    delete: { help: "Delete the state, collections and timers of the key" },
    export: {
      value: "file",
      help: 'Copy the class or one key while it is in use; "-" is the standard output',
    },
    import: { value: "file", help: 'Restore the entities of an export; "-" is the standard input' },
    replace: { help: "With --import: replace the keys that exist, instead of skipping them" },
    from: {
      value: "class",
      help: "With --import: the class that was exported, if its name differs",
    },
    ...STORAGE_FLAG,
  },
  changes: ["delete", "export", "import"],
  examples: {
    "List the keys of one tenant": "entity Chat --prefix acme",
    "Look at a state": "entity Chat ann",
    "Read the newest items of a stored list": "entity Chat ann --items messages",
    "Delete an entity": "entity Chat ann --delete",
    "Copy one class": "entity Chat --export chat.export",
    "Do that while the app is down": "entity Chat --export chat.export --storage sqlite:./data",
    "Import it": "entity Chat --import chat.export --replace",
    "Copy the runs of the workflow order": "entity workflow-order --export order.export",
  },
  async run(invocation) {
    const { words: [name, key = ""], output, terminal: { signal }, timeoutMs, visit } = invocation;
    const action = chooseAction<Found>(ACTIONS, invocation, ["a class", "key"]);
    await using visitor = await visit({
      kind: "read",
      classes: ({ classes }) => wanted(classes, name),
    });
    const { system } = visitor;
    if (name === undefined) {
      const unreadable: Error[] = [];
      const found = await entityClasses(system, { timeoutMs, signal, unreadable });
      const classes = withoutHosts(found, visitor);
      return await output.partialResult(
        classes,
        unreadable,
        (width) => table(COLUMNS, classes, width, "No entities."),
      );
    }
    const entities = entitiesNamed(name);
    await findClass(system, name, { timeoutMs, signal });
    await action.run({ ...invocation, name, key, system, entities });
  },
};

/** The entity classes that the command has to open with `--storage`. */
function wanted(classes: readonly string[], name: string | undefined): readonly string[] {
  if (name === undefined) return classes.filter((one) => !one.startsWith(WORKFLOW_PREFIX));
  if (classes.includes(name)) return [name];
  throw notInStorage("entities of", name, classes);
}

/** The options of `keys` and `export` for the flag `--prefix`. */
function selectedKeys({ args, system, terminal: { signal } }: Found): KeysOptions {
  const typed = args.text("prefix");
  return { system, signal, ...(typed && { prefix: parseKey(typed) }) };
}

async function list(found: Found): Promise<void> {
  const { args, entities, output } = found;
  const limit = args.integer("limit", Infinity);
  // To `keys`, a string is the prefix of both strings and arrays. One that was typed in quotes must
  // match only strings, so the keys are filtered again, by the start of their JSON.
  const prefixes = parsePrefixes(args.text("prefix"));
  let listed = 0;
  await output.gather(async () => {
    for await (const key of entities.keys(selectedKeys(found))) {
      if (!prefixes.some((one) => JSON.stringify(key).startsWith(one))) continue;
      await output.result(key, () => [[shownKey(key)]]);
      listed++;
      if (listed === limit) break;
    }
  });
  if (listed === 0 && !output.isJson) output.note("No keys.");
}

async function show(
  { system, name, key, output, timeoutMs, terminal: { signal } }: Found,
): Promise<void> {
  const stored = await storedEntity(system, name, key, { timeoutMs, signal });
  if (stored === undefined) throw notStored(name, key);
  if (stored.collections === undefined) return await output.value(stored);
  const collections = await collectionsOf(system, name, stored, { timeoutMs, signal });
  if (output.isJson) return await output.value({ ...stored, collections });
  await output.value({ ...stored, collections: undefined });
  for (const one of collections) {
    const rows = one.items.map(({ key, value }) => [`  ${key}  ${preview(value, PREVIEW_LENGTH)}`]);
    await output.lines([[], [`${one.name}: ${collectionSummary(one)}`], ...rows]);
    output.note(one.error ?? nextPageHint(one.name, one.next));
  }
}

async function showItems(
  { args, system, name, key, output, timeoutMs, terminal: { signal } }: Found,
): Promise<void> {
  const field = args.text("items") ?? "";
  const page = { name: field, after: args.text("after"), limit: args.integer("limit", PAGE_ITEMS) };
  const stored = await storedEntity(system, name, key, { timeoutMs, signal });
  if (stored === undefined) throw notStored(name, key);
  const [found] = await collectionsOf(system, name, stored, { ...page, timeoutMs, signal });
  if (found === undefined) {
    const known = stored.collections?.map((one) => `"${one.name}"`).sort().join(", ") || "none";
    throw new CommandError(
      "not-found",
      `Cannot find the list or map "${field}": the entity has ${known}`,
    );
  }
  // A list needs an index in `--after`. Only now is the kind known, so only now can this throw.
  if (found.kind === "list") args.integer("after", 0, 0, Number.MAX_SAFE_INTEGER);
  if (found.error !== undefined) throw new CommandError("failed", found.error);
  for (const item of found.items) await output.value(item);
  output.note(nextPageHint(field, found.next));
}

function nextPageHint(field: string, next: string | undefined): string | undefined {
  if (next === undefined) return undefined;
  return `For more, use --items ${field} --after=${quoted(next)}`;
}

async function remove(
  { system, name, key, output, timeoutMs, terminal: { signal } }: Found,
): Promise<void> {
  // A record that cannot be read is there, and may be deleted.
  const stored = await storedEntity(system, name, key, { timeoutMs, signal }).catch(() => true);
  if (stored === undefined) throw notStored(name, key);
  await entitiesNamed(name).at(parseKey(key), { system }).$with({ timeoutMs, signal })["$delete"]();
  await output.result({ deleted: parseKey(key) }, () => [[`Deleted "${key}".`]]);
}

/** An export changes only its file. `writeTo` keeps `leftBehind` up to date from its start on. */
async function exportTo(found: Found): Promise<void> {
  const { args, name, entities, output, terminal, timeoutMs } = found;
  output.leftBehind = UNCHANGED;
  const path = args.text("export") ?? "";
  const isPiped = isStandardOutput(path, "export", found);
  await using direct = await directVisit(found);
  const { system } = direct ?? found;
  const call = { timeoutMs, signal: terminal.signal };
  const [{ awake = 0, asleep = 0 } = {}] = await entityClasses(system, call, (one) => one === name);
  const keys = exportedKeys({ ...found, system });
  let done: TransferProgress = { entities: 0, bytes: 0 };
  {
    using progress = new Progress(found);
    const onProgress = (now: TransferProgress) => {
      done = now;
      const share = (keys.prefix ?? keys.key) !== undefined ? NaN : now.entities / (awake + asleep);
      progress.show(described(now), share);
    };
    await writeTo(path, entities.export({ ...keys, onProgress }), found);
  }
  if (isPiped) output.note(`Exported ${described(done)}.`);
  else await output.result(done, () => [[`Exported ${described(done)} to "${path}".`]]);
}

/** The options of `export` for the key or `--prefix`. */
function exportedKeys(found: Found): ExportOptions {
  const { args, words, key } = found;
  const keys = selectedKeys(found);
  if (words.length < 2) return { ...keys, allowPartial: args.has("allow-partial") };
  if (!args.has("prefix")) return { ...keys, key: parseKey(key) };
  throw new CommandError("usage", "Cannot use --prefix: it does not apply when you name a key");
}

/**
 * If the cluster's links go through the database that also stores the class, opens the class there,
 * so that its data is not copied into the links. Otherwise returns `undefined`.
 */
async function directVisit({ system, name, visit }: Found): Promise<CommandVisitor | undefined> {
  const { linkedStorageOf } = await loadOutsideCalls(() =>
    import("../../operations/backup/system_backups.ts")
  );
  const storage = await linkedStorageOf(hostOf(system), name);
  return storage && await visit({ kind: "read", storage, classes: () => [name] });
}

async function importFrom(found: Found): Promise<void> {
  const { args, system, entities, output, terminal } = found;
  const path = args.text("import") ?? "";
  const from = args.text("from");
  output.leftBehind = UNCHANGED;
  await using file = path === "-" ? undefined : await withFile("read", path, openInput(path));
  output.leftBehind = "Some keys may be stored already. Repeat the command for the rest.";
  const progress = new Progress(found);
  const result = await withFile(
    "read",
    path,
    entities.import(file?.chunks ?? terminal.input(), {
      ...{ system, signal: terminal.signal, replace: args.has("replace") },
      ...from !== undefined && { from },
      onProgress: (now) => progress.show(described(now), now.bytes / (file?.size ?? 0)),
    }),
  ).finally(() => progress[Symbol.dispose]());
  const skipped = ` Skipped ${counted(result.skipped, "existing key")}; --replace replaces them.`;
  await output.result(
    result,
    () => [[`Stored ${counted(result.stored, "key")}.${result.skipped > 0 ? skipped : ""}`]],
  );
}

function described(progress: TransferProgress): string {
  return `${counted(progress.entities, "key")}, ${bytes(progress.bytes)}`;
}

function notStored(name: string, key: string): CommandError {
  return new CommandError(
    "not-found",
    `Cannot find "${key}": nothing is stored for it in "${name}"`,
  );
}
