/** Classifies errors of the NATS client, and says what the user can do about them. */

import { asError, type ErrorKind } from "../../base/errors.ts";

/** What went wrong. After `"unreachable"` and `"unavailable"`, a message may still be stored. */
export type NatsProblem =
  | "unreachable"
  /** JetStream has no leader, is starting, or is still storing an earlier message. */
  | "unavailable"
  /** The expected last sequence number of a message was wrong. */
  | "overtaken"
  | "no-stream"
  | "no-jetstream"
  | "no-peers"
  | "no-connections"
  | "tls"
  | "bad-key"
  | "credentials"
  | "permission"
  | "stream-full"
  | "server-full"
  | "max-bytes-required"
  | "too-large"
  | "other";

/** The parts of an error for the user. */
export interface NatsFailure {
  readonly kind: ErrorKind;
  readonly retryable: boolean;
  /** What is wrong and what to do about it, without a final period. */
  readonly state: string;
  readonly address: string;
}

/** By JetStream's error code. */
const BY_CODE: ReadonlyMap<unknown, NatsProblem> = new Map<number, NatsProblem>([
  [10_002, "server-full"], // resource limits exceeded for account
  [10_004, "unavailable"], // incomplete results
  [10_005, "no-peers"],
  [10_006, "unavailable"], // not in clustered mode yet
  [10_008, "unavailable"], // system temporarily unavailable
  [10_009, "unavailable"], // not the leader
  [10_023, "server-full"], // insufficient resources
  [10_028, "server-full"], // insufficient memory
  [10_039, "no-jetstream"], // for the account
  [10_047, "server-full"], // insufficient storage
  [10_054, "too-large"], // for the stream
  [10_059, "no-stream"],
  [10_063, "unavailable"], // a replica is out of step
  [10_071, "overtaken"],
  [10_076, "no-jetstream"],
  [10_113, "max-bytes-required"],
  [10_118, "unavailable"], // stream is offline
  [10_158, "unavailable"], // a message with this id is being stored
  [10_163, "unavailable"], // the last sequence of the subject is not known yet
  [10_164, "unavailable"], // another message of the subject is being stored
  [10_167, "unavailable"], // too many requests
]);

const BY_NAME: ReadonlyMap<string, NatsProblem> = new Map<string, NatsProblem>([
  ["TimeoutError", "unreachable"],
  ["ConnectionError", "unreachable"],
  ["ClosedConnectionError", "unreachable"],
  ["ProtocolError", "unreachable"],
  ["RequestError", "unreachable"],
  ["NoResponders", "unavailable"],
  ["JetStreamNotEnabled", "no-jetstream"],
  ["AuthorizationError", "credentials"],
  ["UserAuthenticationExpiredError", "credentials"],
  ["PermissionViolationError", "permission"],
]);

/** For errors without a code of their own. These come before the names. */
const BY_MESSAGE: readonly (readonly [RegExp, NatsProblem])[] = [
  [/maximum (?:bytes|messages) exceeded/, "stream-full"],
  [/max_payload\b.* exceeded/, "too-large"],
  [/^raft: |(?:store|stream) (?:is )?closed/, "unavailable"],
  [/^authentication timeout/i, "unreachable"], // this process was too slow to log in
  [/^maximum (?:account active )?connections exceeded/i, "no-connections"],
  [/^server (?:does not support 'tls'|requires a client certificate)/, "tls"],
  [/^nkeys: |^unable to parse credentials/, "bad-key"],
];

const NETWORK_CODE = /^E(?:CONN\w+|HOST\w+|NET\w+|PIPE|TIMEDOUT|NOTFOUND|AI_AGAIN|ADDRNOTAVAIL)$/;
const TLS_CODE = /^ERR_(?:TLS|O?SSL)_|CERT|^UNABLE_TO_VERIFY_/;

/** Classifies an error of the client. */
export function problemOf(thrown: unknown): NatsProblem {
  const { name, message, code } = rootCause(thrown);
  if (NETWORK_CODE.test(String(code))) return "unreachable";
  if (TLS_CODE.test(String(code))) return "tls";
  return BY_CODE.get(code) ?? BY_MESSAGE.find(([pattern]) => pattern.test(message))?.[1] ??
    BY_NAME.get(name) ?? "other";
}

/** Whether nobody was subscribed to the subject of a request. */
export function hasNoResponders(thrown: unknown): boolean {
  return rootCause(thrown).name === "NoResponders";
}

/**
 * Whether a message was rejected, and so not stored, because another of its subject was being
 * stored.
 */
export function wasTurnedAway(thrown: unknown): boolean {
  return rootCause(thrown).code === 10_164;
}

/** Describes an error of the client. */
export function natsFailure(address: string, thrown: unknown): NatsFailure {
  const problem = problemOf(thrown);
  const said = `"${rootCause(thrown).message.replaceAll('"', "'")}"`;
  const [duration, state] = explanations(`the NATS server at "${address}"`, said)[problem];
  const kind = problem === "too-large" ? "limit-exceeded" : "storage-failed";
  return { kind, retryable: duration === "passing", state, address };
}

function explanations(
  server: string,
  said: string,
): Record<NatsProblem, readonly ["passing" | "lasting", string]> {
  return {
    "unreachable": ["passing", `${server} does not answer (${said})`],
    "unavailable": [
      "passing",
      `JetStream on ${server} is unavailable (${said}), check that most of its servers run, and ` +
      '"domain" or "apiPrefix" if you have set one',
    ],
    "overtaken": ["passing", `${server} has stored another message first (${said})`],
    "no-stream": [
      "passing",
      `${server} does not have the stream, restore it or restart the nodes to create an empty one`,
    ],
    "no-jetstream": [
      "lasting",
      `${server} has no JetStream for this account, start it with -js and enable "jetstream" ` +
      "in the account",
    ],
    "no-peers": [
      "passing",
      `${server} cannot place the stream (${said}), add servers or lower "replicas" or "maxBytes"`,
    ],
    "no-connections": [
      "passing",
      `${server} takes no more connections (${said}), raise "max_connections" of the server or ` +
      "account",
    ],
    "tls": ["lasting", `TLS with ${server} fails (${said}), check "tls" and the certificates`],
    "bad-key": [
      "lasting",
      `the key for ${server} is malformed (${said}), set "creds" or "nkey" to the text of the ` +
      "file, not to its path",
    ],
    "credentials": [
      "lasting",
      `${server} refuses the credentials (${said}), check "user" and "pass", "token", "creds" ` +
      'or "nkey"',
    ],
    "permission": ["lasting", `${server} says ${said}, give the user that permission`],
    "stream-full": ["passing", `no room is left on ${server}, free some or raise "maxBytes"`],
    "server-full": [
      "passing",
      `no room is left on ${server} (${said}), raise the JetStream limits of the server or ` +
      'account, or reserve less with "maxBytes"',
    ],
    "max-bytes-required": [
      "lasting",
      `the account on ${server} requires "max_bytes" for every stream, set "maxBytes"`,
    ],
    "too-large": [
      "lasting",
      `the message is larger than ${server} takes, store less at once or raise its ` +
      '"max_payload" and the "max_msg_size" of the stream',
    ],
    "other": ["lasting", `the request to ${server} failed with ${said}`],
  };
}

/**
 * Unwraps an error. The client's wrappers mislead: a missing leader becomes "jetstream is not
 * enabled".
 */
function rootCause(thrown: unknown): Error & { readonly code?: unknown } {
  const error = asError(thrown);
  return error.cause instanceof Error ? rootCause(error.cause) : error;
}
