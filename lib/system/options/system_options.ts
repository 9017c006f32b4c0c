/**
 * The checked options of a system, with the defaults filled in.
 *
 * @module
 */

import { withListenHost } from "../../address.ts";
import { type Clock, systemClock } from "../../world/clock.ts";
import { type ClusterSettings, resolveClusterSettings } from "../../cluster/settings.ts";
import { systemEnvironment } from "../../world/environment.ts";
import { type Limits, resolveLimits } from "../../limits.ts";
import { completeLogger, type Logger } from "../../world/logger.ts";
import { checkNames } from "../../options.ts";
import { type Random, systemRandom } from "../../world/random.ts";
import type { NodeRole } from "../../link/handshake/handshake_messages.ts";
import type { Transport } from "../../contracts/transport.ts";
import type { ZeroCopyMode } from "../../wire/zero_copy.ts";
import { checkAddresses, checkHead, checkMeetingPoint } from "./address_checks.ts";
import { checkCluster, checkPassphrases, checkTransport } from "./connection_option_checks.ts";
import type { TransportName } from "./named_transports.ts";
import { type HttpHandler, INIT_OPTION_NAMES, type InitOptions } from "./init_options.ts";
import type { MeetingPoint } from "../meeting_point.ts";
import { isZeroCopyMode, zeroCopyVariables } from "./zero_copy_options.ts";
import { variableLogger } from "../node_log.ts";

/** {@link InitOptions} after the check, with every default filled in. */
export interface SystemOptions {
  readonly addr: string | undefined;
  readonly seeds: readonly string[];
  readonly meetingPoint: MeetingPoint | undefined;
  /** Whether it is the head or a follower; `undefined` in a cluster without a head. */
  readonly role: NodeRole | undefined;
  readonly headAddr: string | undefined;
  readonly advertise: string | undefined;
  readonly cluster: string;
  readonly passphrase: string | undefined;
  readonly acceptedPassphrase: string | undefined;
  readonly joinTimeoutMs: number;
  readonly callTimeoutMs: number | undefined;
  readonly shutdownOnSignal: boolean;
  readonly transport: Transport | TransportName | undefined;
  readonly workers: number | undefined;
  readonly isolate: "reference" | "clone";
  readonly logger: Logger;
  readonly sendStacks: boolean;
  readonly clock: Clock;
  readonly random: Random;
  readonly limits: Limits;
  readonly zeroCopy: ZeroCopyMode;
  readonly gossip: ClusterSettings;
  readonly http: HttpHandler | undefined;
  readonly telemetry: boolean;
  readonly metricsToken: string | undefined;
}

/**
 * Checks options and fills in the defaults.
 *
 * @throws {TypeError} An option is unknown, malformed, or contradicts another one.
 * @throws {RangeError} A number is out of range.
 */
export function resolveOptions(options: InitOptions): SystemOptions {
  checkNames("the system", options, INIT_OPTION_NAMES);
  const role = roleOf(options);
  if (options.seeds !== undefined && !Array.isArray(options.seeds)) {
    throw new TypeError(`Cannot set option "seeds" to "${options.seeds}": expected a list`);
  }
  const { cluster = "pulsing", passphrase = "", acceptedPassphrase = "" } = options;
  checkCluster(cluster);
  checkPassphrases(passphrase, acceptedPassphrase);
  checkTransport(options.transport);
  checkAddresses(options, role);
  checkHead(options);
  checkMeetingPoint(options);
  const { addr, seeds = [], headAddr, advertise, mailboxCapacity, isolate = "reference" } = options;
  if (isolate !== "reference" && isolate !== "clone") {
    throw new TypeError(
      `Cannot set option "isolate" to "${isolate}": expected "reference" or "clone"`,
    );
  }
  const short = mailboxCapacity === undefined ? {} : { mailboxCapacity };
  const environment = options.environment ?? systemEnvironment;
  const logger = completeLogger(options.logger ?? variableLogger(environment));
  const hasDenoTelemetry = /^(true|1)$/i.test(environment.get("OTEL_DENO") ?? "");
  const variables = zeroCopyVariables(environment, logger);
  return {
    addr: addr && withListenHost(addr),
    seeds,
    meetingPoint: options.meetingPoint,
    role,
    headAddr,
    advertise,
    cluster,
    passphrase: passphrase === "" ? undefined : passphrase,
    acceptedPassphrase: acceptedPassphrase === "" ? undefined : acceptedPassphrase,
    joinTimeoutMs: checkTimeout(options.joinTimeoutMs ?? 10_000),
    callTimeoutMs: checkCallTimeout(options.callTimeoutMs ?? Infinity),
    shutdownOnSignal: checkBoolean("shutdownOnSignal", options.shutdownOnSignal ?? false),
    transport: options.transport,
    workers: checkWorkers(options.workers),
    isolate,
    logger,
    sendStacks: checkBoolean("sendStacks", options.sendStacks ?? false),
    clock: options.clock ?? systemClock,
    random: options.random ?? systemRandom,
    limits: resolveLimits({ ...variables.limits, ...overridesOf(options.limits), ...short }),
    zeroCopy: checkMode(options.zeroCopy ?? variables.mode),
    gossip: resolveClusterSettings(options.gossip),
    http: checkHttp(options),
    telemetry: checkBoolean("telemetry", options.telemetry ?? (hasDenoTelemetry && !options.clock)),
    metricsToken: checkToken(
      options.metricsToken ?? environment.get("PULSING_METRICS_TOKEN")?.trim(),
    ),
  };
}

function checkHttp({ http, addr }: InitOptions): HttpHandler | undefined {
  if (http === undefined) return undefined;
  if (typeof http !== "function") {
    throw new TypeError('Cannot set option "http": expected a function, such as app.fetch');
  }
  if (addr !== undefined) return http;
  throw new TypeError('Cannot set option "http" without "addr": the node would have no port');
}

function checkToken(token: unknown): string | undefined {
  if (token === undefined || token === "") return undefined;
  if (typeof token === "string" && /^[!-~]+$/.test(token)) return token;
  throw new TypeError(
    'Cannot use "metricsToken" or PULSING_METRICS_TOKEN: expected ASCII text without spaces',
  );
}

function checkBoolean(name: string, value: unknown): boolean {
  if (typeof value === "boolean") return value;
  throw new TypeError(`Cannot set option "${name}" to "${String(value)}": expected a boolean`);
}

function checkWorkers(workers: number | undefined): number | undefined {
  if (workers === undefined || (Number.isSafeInteger(workers) && workers > 0)) return workers;
  throw new RangeError(
    `Cannot set option "workers" to ${String(workers)}: expected a positive integer`,
  );
}

/** The limits of the options, checked alone, so that an error is not about a variable. */
function overridesOf(limits: Partial<Limits> = {}): Partial<Limits> {
  resolveLimits(limits);
  return Object.fromEntries(Object.entries(limits).filter(([, value]) => value !== undefined));
}

function checkMode(mode: unknown): ZeroCopyMode {
  if (isZeroCopyMode(mode)) return mode;
  throw new TypeError(
    `Cannot set option "zeroCopy" to "${String(mode)}": expected "auto", "off" or "force"`,
  );
}

/** Whether a node is the head or a follower. */
function roleOf({ isHeadNode = false, headAddr, seeds = [] }: InitOptions): NodeRole | undefined {
  checkBoolean("isHeadNode", isHeadNode);
  if (isHeadNode && headAddr !== undefined) {
    throw new TypeError('Cannot set both "headAddr" and "isHeadNode": a node is one or the other');
  }
  if (!isHeadNode && headAddr === undefined) return undefined;
  if (seeds.length > 0) {
    const head = isHeadNode ? "isHeadNode" : "headAddr";
    throw new TypeError(
      `Cannot set both "seeds" and "${head}": seeds are for nodes that gossip, leave one of them out`,
    );
  }
  return isHeadNode ? "head" : "follower";
}

function checkTimeout(timeoutMs: unknown): number {
  if (typeof timeoutMs !== "number") {
    throw new TypeError(`Cannot set option "joinTimeoutMs" to "${timeoutMs}": expected a number`);
  }
  if (timeoutMs >= 0) return timeoutMs;
  throw new RangeError(`Cannot wait ${timeoutMs} ms to join: expected 0 or more`);
}

/** @returns `undefined` without a limit. */
function checkCallTimeout(timeoutMs: unknown): number | undefined {
  if (typeof timeoutMs !== "number") {
    throw new TypeError(`Cannot set option "callTimeoutMs" to "${timeoutMs}": expected a number`);
  }
  if (timeoutMs > 0) return timeoutMs === Infinity ? undefined : timeoutMs;
  throw new RangeError(`Cannot set option "callTimeoutMs" to ${timeoutMs}: expected more than 0`);
}
