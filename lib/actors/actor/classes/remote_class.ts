/**
 * Classes declared with `remote`, which other nodes and workers can spawn by name.
 *
 * This file checks the options of an actor class, and keeps the thread's table of declared classes.
 * A class that was not declared gets a definition too, but cannot be found by its name.
 */

import {
  anything,
  check,
  checkOptions,
  integer,
  isObject,
  isText,
  oneOf,
  type OptionTable,
} from "../../../base/options.ts";
import type { MailboxOverflow } from "../dispatch.ts";
import { type MethodForm, methodsOf, type MethodTable } from "./methods.ts";
import type { ActorClass } from "./proxy.ts";
import {
  resolveSupervision,
  SUPERVISION_OPTIONS,
  type SupervisionOptions,
} from "../supervision.ts";

/**
 * Whether async methods of one actor may overlap.
 *
 * @category Actors
 */
export type Concurrency =
  /** While one method awaits, others may run. */
  | "interleaved"
  /** One method runs at a time, async ones included. A stream counts until its end. */
  | "sequential";

/**
 * How the calls of one method are joined.
 *
 * @category Actors
 */
export interface BatchOptions {
  /** The most items in one batch. A call with more runs alone, and is not split. */
  readonly maxItems: number;
}

/**
 * The options of an actor class, which apply to all its actors.
 *
 * @category Actors
 */
export interface ClassOptions extends SupervisionOptions {
  /**
   * The methods whose calls are joined, such as `{ embed: { maxItems: 32 } }`.
   *
   * Such a method takes an array as its first argument, and returns a list of the same length.
   * Calls that wait next to each other in the mailbox, with equal further arguments, run as one
   * call with their arrays joined. Nothing waits for a batch to fill, and other messages wait while
   * one runs.
   *
   * If a batch throws, each of its calls runs again alone, so the method must be safe to repeat.
   * Its context has no caller, user or headers.
   *
   * The restart policy ignores the error of a batch, and applies only to the single calls.
   * Interceptors and spans see each call. Calls that were cancelled or have timed out are left out,
   * and a running batch is cancelled when all its calls are.
   *
   * Among the further arguments, arrays and plain objects are compared by content, and other
   * objects by identity. The result may also be a typed array, or a matrix, of which each caller
   * gets an array of rows. If it has the wrong length, all calls of the batch fail.
   *
   * @default none
   */
  readonly batch?: Readonly<Record<string, BatchOptions>>;
  /**
   * Whether async methods of one actor may overlap.
   *
   * @default "interleaved"
   */
  readonly concurrency?: Concurrency;
  /**
   * How many messages the mailbox of one actor holds.
   *
   * @default the `mailboxCapacity` of the system
   */
  readonly mailboxCapacity?: number;
  /**
   * What happens to a message when the mailbox is full.
   *
   * @default "wait"
   */
  readonly mailboxOverflow?: MailboxOverflow;
  /**
   * The URL of the module that declares the class: `import.meta.url`.
   *
   * A worker imports this module to create actors of the class, which runs its top level again. Put
   * code that starts the program behind `if (import.meta.main)`.
   *
   * `spawn` fails with `"spawn-failed"` if the import fails, and with `"class-not-registered"` if
   * it does not declare the class. An import that hangs is logged, and `spawn` keeps waiting.
   *
   * @default none: `placement: "worker"` is refused
   */
  readonly module?: string;
  /**
   * The name under which other nodes know the class.
   *
   * When several classes have the same name, other nodes can spawn only the one that was declared
   * last. In workers, names need to be unique only within a module.
   *
   * @default the name of the class
   */
  readonly name?: string;
}

/** A class with its options and methods. */
export interface RemoteClassDefinition {
  readonly name: string;
  readonly cls: ActorClass;
  readonly methods: MethodTable;
  /** The options of all its actors, unless a spawn overrides them. */
  readonly options: Omit<ClassOptions, "name">;
}

/** The checks of the options of a class. A spawn shares most of them. */
export const CLASS_OPTIONS: OptionTable<ClassOptions> = {
  batch: check(
    "options by method, such as { embed: { maxItems: 32 } }",
    (batch) => isObject(batch) && Object.values(batch).every(isBatchOptions),
  ),
  concurrency: oneOf("interleaved", "sequential"),
  mailboxCapacity: integer(1),
  mailboxOverflow: oneOf("wait", "reject", "drop-oldest"),
  module: check(
    "the URL of the module, import.meta.url",
    (url) => isText(url) && URL.canParse(url),
  ),
  name: anything,
  ...SUPERVISION_OPTIONS,
};
const definitions = new WeakMap<object, RemoteClassDefinition>();
const byName = new Map<string, RemoteClassDefinition>();
/** By module and name; see {@link moduleKey}. */
const byModule = new Map<string, RemoteClassDefinition>();

/**
 * Declares a class as an actor class.
 *
 * When several classes have the same name, other nodes get the last one.
 *
 * @throws {TypeError} An option or a method name is invalid, or the class has no name.
 */
export function defineClass(cls: ActorClass, options: ClassOptions = {}): RemoteClassDefinition {
  const definition = describeClass(cls, options);
  if (definition.name === "") {
    throw new TypeError(
      "Cannot make an actor of a class without a name: pass the option name, or let the minifier " +
        "keep names",
    );
  }
  const { name, options: { module } } = definition;
  byName.set(name, definition);
  if (module !== undefined) byModule.set(moduleKey(name, module), definition);
  return definition;
}

/**
 * Returns the definition of a class; one that was not declared has the options of its base class.
 *
 * Other nodes can spawn a class only if that class itself was declared.
 */
export function definitionOf(cls: ActorClass): RemoteClassDefinition {
  return definitions.get(cls) ?? describeClass(cls, inheritedOptions(cls));
}

/**
 * Finds a declared class by its name.
 *
 * @param module The module that declares the class; absent: the class that other nodes get.
 */
export function definitionNamed(name: string, module?: string): RemoteClassDefinition | undefined {
  return module === undefined ? byName.get(name) : byModule.get(moduleKey(name, module));
}

/**
 * Checks that the name of a class resolves to this class, not to another with the same name.
 *
 * @param module The module that declares the class; absent: the class that other nodes get.
 * @throws {TypeError} Another class has the name.
 */
export function checkNameConflict({ name, cls }: RemoteClassDefinition, module?: string): void {
  const meant = definitionNamed(name, module);
  if (meant === undefined || meant.cls === cls) return;
  throw new TypeError(
    `Cannot spawn class "${name}" elsewhere: another class has that name, and would be ` +
      "mistaken for it; give one of them another name with remote(cls, { name })",
  );
}

/**
 * Says what is wrong with the names in the option `batch`, if anything is.
 *
 * @param formOf How a method is declared; `undefined` if the class has none of that name.
 */
export function mistakeInBatch(
  batch: ClassOptions["batch"],
  formOf: (method: string) => MethodForm | undefined,
): string | undefined {
  for (const method of Object.keys(batch ?? {})) {
    const form = formOf(method);
    if (form === "plain" || form === "async") continue;
    const what = form === undefined ? "is not a public method" : "is a generator";
    return `"${method}" in the option "batch" ${what}`;
  }
  return undefined;
}

function isBatchOptions(options: unknown): boolean {
  if (!isObject(options) || Object.keys(options).length !== 1) return false;
  return integer(1).accepts(options["maxItems"]);
}

/** The key in {@link byModule}. It is unique, because a URL contains no spaces. */
function moduleKey(name: string, module: string): string {
  return `${module} ${name}`;
}

function describeClass(cls: ActorClass, options: ClassOptions): RemoteClassDefinition {
  checkOptions(`class "${cls.name}"`, options, CLASS_OPTIONS);
  const { name = cls.name, ...common } = options;
  // Called only for its checks: it throws if an option of supervision is invalid.
  resolveSupervision(common);
  const methods = methodsOf(cls);
  const mistake = mistakeInBatch(options.batch, (method) => methods.get(method)?.form);
  if (mistake !== undefined) {
    throw new TypeError(`Cannot make actor class "${cls.name}": ${mistake}`);
  }
  const definition = { name, cls, methods, options: common };
  definitions.set(cls, definition);
  return definition;
}

/** The names of all classes that other nodes may spawn here. */
export function definedNames(): readonly string[] {
  return [...byName.keys()];
}

/** The options of the nearest base class that has a definition. */
function inheritedOptions(cls: object): ClassOptions {
  const base: unknown = Object.getPrototypeOf(cls);
  if (typeof base !== "function") return {};
  return definitions.get(base)?.options ?? inheritedOptions(base);
}
