/**
 * `entity`, which declares a class with one actor per key.
 *
 * This is the only file of the folder that every program loads. It has all that must answer at once:
 * the checks of options and keys, and proxies. The rest is loaded through `node_entities.ts`.
 *
 * @module
 */

import { ActorRef, type ActorTarget } from "../actor/actor_ref.ts";
import type { CallOptions } from "../actor/calls/call_options.ts";
import type { OnRefused } from "../actor/calls/refusal.ts";
import { tellPromise } from "../actor/calls/tell_promise.ts";
import { CHANGES, type Method, methodsOf } from "../actor/classes/methods.ts";
import { type AnyProxy, typedProxy } from "../actor/classes/proxy.ts";
import { bindTurn, currentEnvelope, currentGate } from "../actor/current_call.ts";
import type { EntityKey } from "../actor/entity_context.ts";
import { PulsingRuntimeError } from "../errors.ts";
import {
  anything,
  callback,
  check,
  checkOptions,
  duration,
  integer,
  nonEmptyText,
  number,
  object,
  type OptionTable,
  readOptions,
  withDefault,
} from "../options.ts";
import type { ActorSystem } from "../system/actor_system.ts";
import { getSystem } from "../system/global.ts";
import { ENTITY_ID } from "../system/node/ref_table.ts";
import {
  type HostedSystem,
  hostOf,
  onEachNode,
  type ServiceHost,
} from "../system/services/service_host.ts";
import type { RefRecord } from "../wire/codec_hooks.ts";
import { LateModule } from "../world/late_module.ts";
import type {
  Entities,
  Entity,
  EntityAtOptions,
  EntityClass,
  EntityDefinition,
  EntityOptions,
  EntityProxy,
  StateOf,
} from "./entity_types.ts";
import type { Router } from "./calls/router.ts";

/** With the name of a class, the path of the actor that hosts its entities on each node. */
export const HOST_PREFIX = "system/entities/";

const MAX_KEY_BYTES = 1_024;
const BACKENDS: readonly unknown[] = ["memory", "sqlite", "nats"];
const BACKEND = check(
  '"memory", "sqlite", "nats" or a function',
  (one) => typeof one === "function" || BACKENDS.includes(one),
);
const OPTIONS = {
  name: anything,
  backend: withDefault(BACKEND, "memory"),
  backendOptions: withDefault(object, {}),
  idleMs: withDefault(duration, 60_000),
  maxAwake: withDefault(number(0), 10_000),
  maxAwakeBytes: withDefault(number(0), 67_108_864),
  staleReadMs: withDefault(duration, 0),
  version: withDefault(integer(0), 1),
  storagePath: nonEmptyText,
  migrate: callback,
  system: anything,
} satisfies OptionTable<EntityOptions>;

const code = new LateModule(() => import("./node_entities.ts"));
/** Calls that wait for the code. Later ones must not overtake them. */
let waitingCalls = 0;

/**
 * Declares a class with one actor per key, whose field `state` is stored.
 *
 * The nodes that have declared a class share its keys. Calls of one entity run one at a time. What a
 * call has changed is stored before its answer, or any message that it sends, leaves. A call that
 * throws undoes what it has changed since its last message. `docs/entities.md` has the details.
 *
 * @param cls The class. It may have the hooks `onStart`, `onIdle` and `onStop`.
 * @param options The storage, when entities sleep, and how old states are converted.
 * @throws {TypeError | RangeError} An option is unknown or has a wrong value.
 *
 * @example One cart for each user
 * ```ts
 * import * as pul from "@pulsing/core";
 * import assert from "node:assert/strict";
 *
 * const Cart = pul.entity(class Cart {
 *   state = { items: [] as string[] };
 *   add(item: string) {
 *     return this.state.items.push(item);
 *   }
 * });
 * await pul.init();
 * await Cart.at("ann").add("tea");
 * assert.equal(await Cart.at("ann").add("milk"), 2);
 * assert.equal(await Cart.at("bob").add("rice"), 1);
 * await pul.shutdown();
 * ```
 */
export function entity<C extends EntityClass>(
  cls: C,
  options?: EntityOptions<StateOf<InstanceType<NoInfer<C>>>>,
): Entity<C>;
/** Reaches the entities that other nodes run, through proxies that accept any method name. */
export function entity(name: string): Entities<AnyProxy>;
/** Reaches the entities that other nodes run: `pul.entity<typeof Room>("Room")`. */
export function entity<C extends EntityClass>(name: string): Entities<EntityProxy<InstanceType<C>>>;
export function entity(cls: EntityClass | string, options: EntityOptions = {}): Entities<unknown> {
  if (typeof cls === "string") {
    checkClassName(cls);
    return { at: (key, options = {}) => refAt(cls, key, options).asAny() };
  }
  const definition = define(cls, options);
  const { name, methods, system } = definition;
  const host = async (node: ServiceHost) => (await code.load()).host(node, definition);
  const hosting = onEachNode((node) => (system ?? node.system) === node.system && host(node));
  if (system !== undefined) hosting[Symbol.dispose](); // no later system is meant
  // A subclass, so that one class can be declared several times with different options.
  return Object.assign(Object.defineProperty(class extends cls {}, "name", { value: cls.name }), {
    at: (key: EntityKey, options: EntityAtOptions = {}) =>
      typedProxy(refAt(name, key, options, system), cls, methods),
    async [Symbol.asyncDispose]() {
      hosting[Symbol.dispose]();
      await (await code.load()).unhost(definition);
    },
  });
}

/** Makes the reference or proxy of an entity that has arrived in a message or a stored state. */
export function attachEntity({ form, path = "", className }: RefRecord, system: unknown): unknown {
  try {
    const name = checkClassName(path.slice(HOST_PREFIX.length));
    const options = { system: system as ActorSystem }; // that of the receiving node
    const ref = refAt(name, JSON.parse(`${className}`), options);
    return form === "ref" ? ref : ref.asAny();
  } catch (cause) {
    throw new PulsingRuntimeError("Cannot decode reference: its class or key is malformed", {
      kind: "not-decodable",
      cause,
    });
  }
}

/** The form of a key in messages and storages. JSON gives different keys different texts. */
export function keyText(key: unknown): string {
  const isList = Array.isArray(key) && key.length > 0 &&
    key.findIndex((part) => typeof part !== "string") < 0;
  if (typeof key !== "string" && !isList) {
    const shown = Object(key) === key ? "" : ` ${String(key)}`;
    throw new TypeError(
      `Cannot use the key${shown}: expected a string or a non-empty array of strings`,
    );
  }
  const text = JSON.stringify(key);
  const isShort = 3 * text.length <= MAX_KEY_BYTES;
  if (isShort || new TextEncoder().encode(text).length <= MAX_KEY_BYTES) return text;
  throw new RangeError(`Cannot use the key: it is longer than ${MAX_KEY_BYTES} bytes`);
}

/** @throws {TypeError} The name does not fit into paths, file names and NATS subjects. */
export function checkClassName(name: unknown): string {
  if (typeof name === "string" && /^[\w-]{1,64}$/.test(name)) return name;
  throw new TypeError(
    `Cannot name entities "${String(name)}": expected 1 to 64 ASCII letters, digits, "_" and "-"`,
  );
}

/** What a reference to an entity points to: a key, wherever its actor is. */
export class EntityTarget implements ActorTarget {
  readonly actorId: string = ENTITY_ID;
  readonly nodeId: string = ENTITY_ID;
  readonly address: undefined = undefined;
  readonly path: string;
  readonly className: string;
  readonly entityKey: string;
  readonly identity: string;
  readonly #system: () => HostedSystem;

  /** @param system Asked at each call, so that a proxy can be made before its system. */
  constructor(name: string, key: string, system: () => HostedSystem) {
    this.path = HOST_PREFIX + name;
    this.className = name;
    this.entityKey = key;
    this.identity = name + key;
    this.#system = system;
  }

  ask(
    method: string | undefined,
    payload: unknown,
    options?: CallOptions,
    onRefused?: OnRefused,
  ): Promise<unknown> {
    return currentGate()?.ask(this, method, payload, options, onRefused) ??
      this.#route(payload, (to, copy) => to.ask(this.entityKey, method, copy, options, onRefused));
  }

  tell(method: string | undefined, payload: unknown, options?: CallOptions): Promise<void> {
    return currentGate()?.tell(this, method, payload, options) ??
      tellPromise(
        this.#route(payload, (to, copy) => to.tell(this.entityKey, method, copy, options)),
      );
  }

  watch(): never {
    throw new PulsingRuntimeError("Cannot watch an entity: it never ends", { kind: "unsupported" });
  }

  unwatch(): void {}

  #route<R>(payload: unknown, send: (router: Router, payload: unknown) => Promise<R>): Promise<R> {
    try {
      const services = hostOf(this.#system());
      if (code.loaded !== undefined && waitingCalls === 0) {
        return send(code.loaded.routerOf(services, this.className), payload);
      }
      const [copy, sendForCaller] = [services.refs.copy(payload), bindTurn(send)];
      waitingCalls++;
      return code.load().then(({ routerOf }) => {
        waitingCalls--;
        return sendForCaller(routerOf(services, this.className), copy);
      });
    } catch (error) {
      return Promise.reject(error);
    }
  }
}

function refAt(
  name: string,
  key: unknown,
  options: EntityAtOptions,
  fallback?: ActorSystem,
): ActorRef {
  checkOptions("at", options, { system: anything });
  const { system } = options;
  const ofCaller = () => currentEnvelope()?.cell?.node.system as ActorSystem | undefined; // a node's
  const chosen = () => system ?? ofCaller() ?? fallback ?? getSystem();
  return new ActorRef(new EntityTarget(name, keyText(key), chosen));
}

function define(cls: EntityClass, options: EntityOptions): EntityDefinition {
  if (typeof cls !== "function" || cls.prototype === undefined) {
    throw new TypeError(`Cannot make entities of "${String(cls)}": expected a class or its name`);
  }
  const read = readOptions(`entity "${cls.name}"`, options, OPTIONS);
  const methods = new Map<string, Method>();
  for (const [name, method] of methodsOf(cls)) {
    if (name !== "onIdle") methods.set(name, { ...method });
  }
  methods.set(CHANGES, { name: CHANGES, body: () => {}, form: "stream" });
  const definition = { name: cls.name, ...read, cls, methods };
  checkClassName(definition.name);
  if (read.system !== undefined) hostOf(read.system);
  checkPlace(definition);
  if (options.migrate !== undefined && options.version === undefined) {
    throw new TypeError(
      `Cannot set option "migrate" of "${definition.name}": it never runs without a "version"`,
    );
  }
  return definition;
}

/** Ignoring these options would leave the state in memory although the user has named a place. */
function checkPlace({ name, backend, storagePath, backendOptions }: EntityDefinition): void {
  const expect = (option: string, needed: string) => {
    if (backend === needed || typeof backend === "function") return;
    throw new TypeError(
      `Cannot set option "${option}" of "${name}": expected the backend "${needed}"`,
    );
  };
  if (Object.keys(backendOptions).length > 0) expect("backendOptions", "nats");
  if (storagePath !== undefined) expect("storagePath", "sqlite");
}
