/** The options of `gateway`, the HTTP app that exposes a cluster to clients, with their checks. */

import { APP_OPTIONS, type AppOptions, readLimits } from "../http/http_app.ts";
import {
  anything,
  callback,
  type OptionTable,
  positive,
  readOptions,
  withDefault,
} from "../base/options.ts";
import type { QueueWriteOptions } from "../base/contracts/queue_options.ts";
import { type Exposed, Exposure, type WorkflowOperation } from "./exposure.ts";
import { GATEWAY_LIMITS, type GatewayLimits } from "./gateway_limits.ts";
import type { EntityKey } from "../actors/actor/entity_context.ts";

/**
 * A call that `allow` decides on.
 *
 * @typeParam User What `identify` returns.
 */
export interface GatewayCall<User = unknown> {
  /** The HTTP request of the call, or the one that opened the client's connection. */
  readonly request: Request;
  /** What `identify` has returned. */
  readonly user: User;
  /** What `actor` is the name of. */
  readonly kind: "actor" | "entity" | "workflow" | "topic" | "queue";
  /**
   * The actor, class of entities, workflow, topic or queue. It is `"chat"` and never
   * `"actors/chat"`.
   */
  readonly actor: string;
  /**
   * The key of an entity or a run. The client chooses it, and whether it is a text or a list.
   *
   * For `list` it is the prefix, and absent if the client asks for all runs.
   */
  readonly key?: EntityKey;
  /** The method; `"read"` or `"write"` for topics and queues. */
  readonly method: string;
  /** The arguments, the message or the records, as their schema has returned them. */
  readonly args: readonly unknown[];
}

/**
 * What a gateway exposes, and to whom. All that is not named is answered with 404.
 *
 * @typeParam User What `identify` returns.
 */
export interface GatewayOptions<User = unknown> extends AppOptions<User> {
  /** The methods that can be called. A schema validates the list of arguments. */
  readonly actors?: Exposed;
  /** The methods of entities, by class. `"$changes"` lets clients follow the whole state. */
  readonly entities?: Exposed;
  /** What clients may do with runs, by workflow. A schema validates the list of arguments. */
  readonly workflows?: Exposed<WorkflowOperation>;
  /** The topics to read and to publish to. A schema validates the message. */
  readonly topics?: Exposed<"read" | "write">;
  /** The queues to put records into. A schema validates each record. */
  readonly queues?: Exposed<"write">;
  /**
   * The options with which a queue is opened. A client may be the first to open, and so create, it.
   */
  readonly queueOptions?: (queue: string) => QueueWriteOptions;
  /** The methods of `actors` and `entities` whose streams survive a lost connection, by name. */
  readonly resumable?: Readonly<Record<string, readonly string[]>>;
  /**
   * Milliseconds for which a resumable stream waits for its client.
   *
   * @default 30_000
   */
  readonly resumeMs?: number;
  /**
   * Decides on each call. Anything but `true` is answered with 403. It may throw as `identify`.
   *
   * With `identify`, it is required for workflows, topics, queues and `"$changes"`, since no method
   * of yours could check the user there. `() => true` says that all users share everything.
   */
  readonly allow?: (call: GatewayCall<User>) => boolean | Promise<boolean>;
  /**
   * Names the client that the limits count a request for. Set it for anonymous users behind a
   * proxy.
   *
   * @default the `id` or `sub` of the user, or else the whole user; without one, the IP address
   */
  readonly clientKey?: (request: Request, user: User) => string;
  /** Bounds to change. */
  readonly limits?: Partial<GatewayLimits>;
}

/** {@link GatewayOptions} after the check. */
export interface GatewaySettings
  extends Pick<GatewayOptions, "allow" | "clientKey" | "cors" | "exposeErrors" | "queueOptions"> {
  readonly exposure: Exposure;
  readonly limits: GatewayLimits;
  readonly resumeMs: number;
}

/** `Exposure` checks what is exposed. */
const GATEWAY_OPTIONS = {
  ...APP_OPTIONS,
  ...{
    actors: anything,
    entities: anything,
    workflows: anything,
    topics: anything,
    queues: anything,
  },
  queueOptions: callback,
  resumable: anything,
  resumeMs: withDefault(positive, 30_000),
  allow: callback,
  clientKey: callback,
  limits: anything,
} satisfies OptionTable<GatewayOptions>;

/** @throws {TypeError | RangeError} An option is unknown or wrong, or `allow` is missing. */
export function resolveGatewayOptions(options: GatewayOptions): GatewaySettings {
  const read = readOptions("the gateway", options, GATEWAY_OPTIONS);
  const limits = readLimits(GATEWAY_LIMITS, read.limits);
  const exposure = new Exposure(read);
  if (read.identify !== undefined && read.allow === undefined) checkNeedsNoAllow(exposure);
  return { ...read, exposure, limits };
}

function checkNeedsNoAllow(exposure: Exposure): void {
  const { kind, name } = exposure.findBuiltIn() ?? {};
  if (kind === undefined) return;
  const what = `${kind === "entity" ? '"$changes" of entity' : kind} "${name}"`;
  const [own, field, rule] = kind === "entity" || kind === "workflow"
    ? ["keys that begin with their id", "key", "(Array.isArray(key) && key[0] === user.id)"]
    : ['names such as "inbox/<their id>"', "actor", "actor === `inbox/${user.id}`"];
  throw new TypeError(
    `Cannot expose ${what} with "identify" but without "allow": every user could reach what ` +
      `belongs to the others. To give users only ${own}, add\n` +
      `  allow: ({ user, kind, ${field} }) => kind === "actor" || ${rule}\n` +
      'with user in place of user.id if "identify" returns a string. ' +
      "If all users share everything, add\n  allow: () => true",
  );
}
