/**
 * The options of `spawn`, and how they are checked. They take precedence over those of the class.
 */

import { type ActorPath, isIdText, type NodeId, pathOfName } from "../../base/address.ts";
import {
  anything,
  boolean,
  check,
  checkOptions,
  duration,
  isObject,
  isText,
  list,
  type OptionTable,
  orNull,
  text,
} from "../../base/options.ts";
import type { MailboxOverflow } from "./dispatch.ts";
import type { ActorClass } from "./classes/proxy.ts";
import {
  CLASS_OPTIONS,
  type Concurrency,
  type RemoteClassDefinition,
} from "./classes/remote_class.ts";
import {
  resolveSupervision,
  type Supervision,
  SUPERVISION_OPTIONS,
  type SupervisionOptions,
} from "./supervision.ts";

/**
 * The options for an actor with `receive`.
 *
 * @category Actors
 */
export interface SpawnOptions extends SupervisionOptions {
  /** A name to resolve the actor by. A name without `/` becomes `actors/<name>`. */
  readonly name?: string;
  /**
   * Whether other nodes can resolve the name, too.
   *
   * @default true
   */
  readonly public?: boolean;
  /**
   * Whether the cluster has only one actor of the `name`. If there is one, `spawn` returns it and
   * ignores the other options. Calls at the same time on several nodes get the same actor. If
   * its class is neither this one nor a declared subclass, `spawn` fails with `"actor-exists"`.
   *
   * The call waits for an actor that is starting or ending, and for a member that does not answer,
   * until it is declared dead. It fails after 60 s of failed dials to a member. It waits forever if
   * the actor's own `onStart`, or a call that its drain waits for, depends on it. `timeoutMs` and
   * `signal` limit all these waits.
   *
   * Each side of a partition can get an actor of its own. When the sides meet, all but the oldest
   * stop after their waiting messages, and are reported to `onFailure`.
   *
   * Disposing the proxy stops nothing, since others share the actor. On a visitor the default
   * placement is `"remote"`. A child cannot be unique.
   *
   * @default false
   */
  readonly unique?: boolean | undefined;
  /**
   * How many messages the mailbox holds.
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
   * Milliseconds that `onStart` may take.
   *
   * Then the actor is stopped, and `spawn` rejects with `PulsingTimeoutError`.
   *
   * @default Infinity
   */
  readonly timeoutMs?: number | undefined;
  /** Cancels the start: the actor is stopped, and `spawn` rejects with the reason of the signal. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * The options for an actor of a class.
 *
 * @category Actors
 */
export interface ClassSpawnOptions<A extends readonly unknown[]> extends SpawnOptions {
  /** The constructor's arguments. */
  readonly args?: Readonly<A>;
  /**
   * Whether async methods of the actor may overlap.
   *
   * @default the option that was given to `remote`, or "interleaved"
   */
  readonly concurrency?: Concurrency;
  /**
   * Where the actor runs: in this thread, in a worker of this process, on another node, on the node
   * with this id, or on a member that matches a {@link PlacementRule}.
   *
   * `"worker"` uses another core: the least loaded worker of the process, or a new one. The class
   * needs the option `module`. In all other respects the actor belongs to this node: it is named,
   * found, watched, stopped and restarted here. When its worker is lost, its restart policy decides
   * whether it is created again in another worker. A `restartOn` must be given to `remote`.
   *
   * `"remote"` chooses the node with the fewest actors. Their numbers come from gossip, accurate to
   * a quarter, plus the actors that this node has placed there since. A node that ends before it
   * has run anything is skipped, and so is a node that does not know the class. If no other node
   * knows it, `spawn` rejects with `"class-not-registered"`. If there is no other node, the actor
   * runs on this one, and a warning is logged; a visitor rejects with `"node-not-found"`.
   *
   * A rule chooses in the same way among the members that match it, and this node may be one of
   * them. Neither chooses a node that has an actor of the name, while another node is free.
   *
   * @default "local"
   */
  readonly placement?: PlacementOption;
}

/**
 * Where an actor runs; see {@link ClassSpawnOptions.placement}.
 *
 * @category Actors
 */
export type PlacementOption = "local" | "worker" | "remote" | NodeId | PlacementRule;

/**
 * The members on which an actor may run. An empty rule allows all of them.
 *
 * If no member matches, `spawn` rejects with `"node-not-found"` and lists the labels that exist.
 *
 * @category Actors
 */
export interface PlacementRule {
  /** The labels that the member must have, each with this value. */
  readonly labels?: Readonly<Record<string, string>> | undefined;
  /** The id that the member must have. */
  readonly nodeId?: NodeId | undefined;
  /**
   * Whether the actor runs in a worker thread of that member. The class needs the option `module`.
   *
   * @default false
   */
  readonly worker?: boolean | undefined;
}

/**
 * The options of a spawn, as arguments: optional if the constructor of the class needs none.
 *
 * @category Actors
 */
export type SpawnArguments<C extends ActorClass, Options> = [] extends ConstructorParameters<C>
  ? [options?: Options]
  : [options: Options & { readonly args: Readonly<ConstructorParameters<C>> }];

/** The options of a new actor, checked and merged with those of its class. */
export interface CheckedSpawnOptions {
  readonly path: ActorPath | undefined;
  /** Whether the name is announced to other nodes. */
  readonly isPublic: boolean;
  /** The name of the actor's class; `undefined` for an actor with `receive`. */
  readonly className: string | undefined;
  /** `undefined` for the limit of the node. */
  readonly mailboxCapacity: number | undefined;
  readonly mailboxOverflow: MailboxOverflow;
  /** `undefined` when the actor is never restarted. */
  readonly supervision: Supervision | undefined;
  /** Milliseconds that the start may take; absent without a limit. */
  readonly timeoutMs?: number | undefined;
  /** Cancels the start. */
  readonly signal?: AbortSignal | undefined;
}

/** What a spawn needs to know of a class, which may be declared only in a worker. */
export type SpawnedClass = Pick<RemoteClassDefinition, "name" | "options">;

/** For each class, the checked options of a spawn that gives none. */
const defaultsOfClasses = new WeakMap<SpawnedClass, CheckedSpawnOptions>();

const PLACES: ReadonlySet<unknown> = new Set(["local", "worker", "remote"]);
const PLACEMENT_RULE = {
  labels: check(
    'texts by name, such as { gpu: "a100" }',
    (labels) => isObject(labels) && Object.values(labels).every(isText),
  ),
  nodeId: check("the id of a node", isIdText),
  worker: boolean,
} satisfies OptionTable<PlacementRule>;
const SPAWN_OPTIONS = {
  name: text,
  public: anything,
  // A valid `unique: true` is handled and removed before this check, so only misuse gets here.
  unique: check("false, or true for a named actor without a parent", (value) => value === false),
  mailboxCapacity: orNull(CLASS_OPTIONS.mailboxCapacity),
  mailboxOverflow: orNull(CLASS_OPTIONS.mailboxOverflow),
  timeoutMs: duration,
  signal: anything,
  ...SUPERVISION_OPTIONS,
} satisfies OptionTable<SpawnOptions>;
const CLASS_SPAWN_OPTIONS = {
  ...SPAWN_OPTIONS,
  args: list,
  concurrency: CLASS_OPTIONS.concurrency,
  // `checkPlacement` checks it.
  placement: anything,
} satisfies OptionTable<ClassSpawnOptions<[]>>;

/** The names of the options with which a class is spawned. */
export function classSpawnOptionNames(): string[] {
  return Object.keys(CLASS_SPAWN_OPTIONS);
}

/**
 * Checks the options of a new actor and fills in those of its class.
 *
 * The result may be shared between spawns, so it must not be changed. It has no `args`,
 * `concurrency` or `placement`, which the caller reads from `options`. If `signal` has aborted,
 * this throws its reason.
 *
 * @param options The options of the spawn.
 * @param definition The options of the class; absent for an actor with `receive`.
 * @throws {TypeError} An option is unknown or has the wrong type.
 * @throws {RangeError} A number is out of range, or the name is malformed.
 */
export function cellOptionsOf(
  options: ClassSpawnOptions<readonly unknown[]>,
  definition: SpawnedClass | undefined,
): CheckedSpawnOptions {
  if (definition === undefined || !isEmpty(options)) return checked(options, definition);
  // Checking them each time takes a fifth of the time of a spawn on Bun (`bench/local_bench.ts`).
  let defaults = defaultsOfClasses.get(definition);
  if (defaults === undefined) {
    defaults = Object.freeze(checked(options, definition));
    defaultsOfClasses.set(definition, defaults);
  }
  return defaults;
}

function isEmpty(options: object): boolean {
  for (const _ in options) return false;
  return true;
}

function checked(
  options: ClassSpawnOptions<readonly unknown[]>,
  definition: SpawnedClass | undefined,
): CheckedSpawnOptions {
  // This refuses unknown names, and skips options that are `undefined`.
  checkOptions("spawn", options, definition === undefined ? SPAWN_OPTIONS : CLASS_SPAWN_OPTIONS);
  checkPlacement(options.placement);
  const { name, timeoutMs, signal } = options;
  signal?.throwIfAborted();
  return {
    path: name === undefined ? undefined : pathOfName(name),
    className: definition?.name,
    mailboxCapacity: options.mailboxCapacity ?? definition?.options.mailboxCapacity,
    mailboxOverflow: options.mailboxOverflow ?? definition?.options.mailboxOverflow ?? "wait",
    // Merged option by option: one that the spawn leaves out comes from the class.
    supervision: resolveSupervision(options, definition?.options),
    isPublic: options.public ?? true,
    timeoutMs,
    signal,
  };
}

/** @throws {TypeError} The value is not a known placement, the id of a node or a valid rule. */
export function checkPlacement(placement: unknown): void {
  if (placement === undefined || PLACES.has(placement) || isIdText(placement)) return;
  if (isObject(placement)) return checkOptions("placement", placement, PLACEMENT_RULE);
  throw new TypeError(
    `Cannot spawn actor with placement "${String(placement)}": expected "local", "worker", ` +
      '"remote" or the id of a node, or a rule such as { labels: { gpu: "a100" } }',
  );
}
