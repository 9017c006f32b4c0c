/**
 * The `backendOptions` of everything that is stored on NATS servers.
 *
 * @module
 */

import type { JetStreamOptions } from "@nats-io/jetstream";
import {
  type Authenticator,
  credsAuthenticator,
  nkeyAuthenticator,
  type NodeConnectionOptions,
} from "@nats-io/transport-node";
import { checkNames } from "../options.ts";

type Options = Readonly<Record<string, unknown>>;
type OptionType = "string" | "boolean" | "positive" | "non-negative" | "unchecked";

const DEFAULT_SERVER = "127.0.0.1:4222";
/** Without "_" and ".", which separate the prefix from the rest of a name. */
const PREFIX = /^[A-Za-z0-9-]{1,64}$/;

/** Passed on to the NATS client, under its own names. */
const CLIENT_OPTIONS: Readonly<Record<string, OptionType>> = {
  user: "unchecked",
  pass: "unchecked",
  token: "unchecked",
  tls: "unchecked",
  name: "string",
  inboxPrefix: "string",
  pingInterval: "positive",
  maxPingOut: "positive",
  timeout: "positive",
  reconnectTimeWait: "positive",
  reconnectJitter: "non-negative",
  reconnectJitterTLS: "non-negative",
  noRandomize: "boolean",
  ignoreClusterUpdates: "boolean",
  resolve: "boolean",
  noAsyncTraces: "boolean",
  pedantic: "boolean",
  verbose: "boolean",
};

const OWN_OPTIONS = {
  servers: "unchecked",
  prefix: "string",
  replicas: "positive",
  maxBytes: "positive",
  requestTimeoutMs: "positive",
  retryForMs: "non-negative",
  creds: "string",
  nkey: "string",
  domain: "string",
  apiPrefix: "string",
} as const;

type OwnOptions = {
  readonly [Name in keyof typeof OWN_OPTIONS]?: {
    "string": string;
    "positive": number;
    "non-negative": number;
    "unchecked": unknown;
  }[typeof OWN_OPTIONS[Name]];
};

const OPTION_TYPES: ReadonlyMap<string, OptionType> = new Map(
  Object.entries({ ...OWN_OPTIONS, ...CLIENT_OPTIONS }),
);

/** A silent server is left after 4 to 6 s, and the client never stops reconnecting. */
const CLIENT_DEFAULTS: NodeConnectionOptions = {
  pingInterval: 2_000,
  maxPingOut: 2,
  timeout: 3_000,
  reconnectTimeWait: 250,
  maxReconnectAttempts: -1,
  ignoreAuthErrorAbort: true,
  noAsyncTraces: true,
};

/** The checked options, with their defaults. */
export interface NatsOptions {
  /** What the NATS client takes. */
  readonly connection: NodeConnectionOptions;
  /** Where the JetStream API is, and how many milliseconds to wait for one answer. */
  readonly jetstream: JetStreamOptions & { readonly timeout: number };
  /** The servers as text, for error messages. */
  readonly address: string;
  /** Begins all names on the server. */
  readonly prefix: string;
  readonly replicas: number;
  readonly maxBytes: number | undefined;
  /** How long to repeat a request while the servers are unavailable. */
  readonly retryForMs: number;
}

/**
 * Checks the options. The NATS client checks credentials and `tls` when it connects.
 *
 * @throws {TypeError} A name is unknown, or a value has the wrong type or form.
 * @throws {RangeError} A number is not an integer in its range.
 */
export function natsOptions(options: Options): NatsOptions {
  checkNames('the backend "nats"', options, new Set(OPTION_TYPES.keys()));
  const given = Object.entries(options).filter(([, value]) => value !== undefined);
  for (const [name, value] of given) checkValue(name, value);
  const own: OwnOptions = options;
  const { prefix = "pulsing", replicas = 1, maxBytes, domain, apiPrefix } = own;
  // Longer than two elections of a leader, and shorter than the default timeout of a put.
  const { retryForMs = 25_000, requestTimeoutMs: timeout = 2_000 } = own;
  if (!PREFIX.test(prefix)) {
    throw new TypeError(
      `Cannot set option "prefix" to "${prefix}": expected letters, digits and "-"`,
    );
  }
  const servers = serversOf(own);
  const client = Object.fromEntries(given.filter(([name]) => name in CLIENT_OPTIONS));
  return {
    connection: { ...CLIENT_DEFAULTS, ...client, servers, authenticator: authenticatorsOf(own) },
    jetstream: { timeout, ...(domain && { domain }), ...(apiPrefix && { apiPrefix }) },
    address: servers.map((server) => server.replace(/^(\w+:\/\/)?.*@/, "$1")).join(", "),
    prefix,
    replicas,
    maxBytes,
    retryForMs,
  };
}

function checkValue(name: string, value: unknown): void {
  const type = OPTION_TYPES.get(name);
  if (type === "positive" || type === "non-negative") {
    if (Number.isSafeInteger(value) && Number(value) >= (type === "positive" ? 1 : 0)) return;
    throw new RangeError(
      `Cannot set option "${name}" to "${String(value)}": expected a ${type} integer`,
    );
  }
  const actual = typeof value;
  if (type === "unchecked" || actual === type) return;
  // Without the value, which may be a secret.
  throw new TypeError(`Cannot set option "${name}": expected a ${type}`);
}

function serversOf(options: OwnOptions): string[] {
  const servers = [options.servers ?? DEFAULT_SERVER].flat().map(String);
  if (!servers.some((server) => /^wss?:/i.test(server))) return servers;
  throw new TypeError('Cannot set option "servers" to a WebSocket URL: expected "host:port"');
}

/** Options travel between nodes, so keys are given as text instead of as functions. */
function authenticatorsOf({ creds, nkey }: OwnOptions): Authenticator[] {
  const encoder = new TextEncoder();
  // The client needs a final line break in the one, and refuses it in the other.
  return [
    ...(creds === undefined ? [] : [credsAuthenticator(encoder.encode(`${creds}\n`))]),
    ...(nkey === undefined ? [] : [nkeyAuthenticator(encoder.encode(nkey.trim()))]),
  ];
}
