/**
 * The options of a client and of its calls.
 *
 * @module
 */

import { checkNames } from "../options.ts";

/** The options of `connect`. */
export interface ConnectOptions {
  /**
   * What `identify` of the gateway gets as `Authorization: Bearer <token>`. It is never in a URL.
   *
   * A function is called for each connection, and whenever the gateway identifies the user again.
   */
  readonly token?: string | (() => string | undefined | Promise<string | undefined>);
  /**
   * `"auto"` tries a WebSocket first, and uses plain HTTP requests if that cannot be opened.
   *
   * @default "auto"
   */
  readonly transport?: "auto" | "websocket" | "http";
  /**
   * Whether a browser sends cookies with plain HTTP requests, as in `fetch`.
   *
   * @default "same-origin"
   */
  readonly credentials?: "omit" | "same-origin" | "include";
  /**
   * Milliseconds for one attempt to connect.
   *
   * @default 5_000
   */
  readonly connectTimeoutMs?: number;
  /**
   * Milliseconds for which the client tries to replace a lost connection.
   *
   * Then the waiting calls fail with `"node-unreachable"`. The next call tries again.
   *
   * @default 30_000
   */
  readonly reconnectMs?: number;
  /** Ends the wait of `connect`, which then rejects with the reason. */
  readonly signal?: AbortSignal | undefined;
}

/** The options of one call of a client. */
export interface ClientCallOptions {
  /**
   * Milliseconds to wait for the answer, or for a stream to open. The deadline travels with the call.
   *
   * @default the gateway's `limits.callTimeoutMs`, which is also the maximum
   */
  readonly timeoutMs?: number | undefined;
  /** Cancels the call or its stream: `context().signal` of the actor aborts. */
  readonly signal?: AbortSignal | undefined;
  /** The W3C `traceparent` of the operation that the call belongs to. */
  readonly traceparent?: string;
}

const CONNECT_NAMES = new Set<keyof ConnectOptions>([
  "token",
  "transport",
  "credentials",
  "connectTimeoutMs",
  "reconnectMs",
  "signal",
]);
const CALL_NAMES = new Set<keyof ClientCallOptions>(["timeoutMs", "signal", "traceparent"]);

/** @throws {TypeError | RangeError} An option is unknown or has a wrong value. */
export function checkConnectOptions(options: ConnectOptions): void {
  checkNames("the client", options, CONNECT_NAMES);
  const { token = "", transport = "auto", credentials = "same-origin", signal } = options;
  expect(
    typeof token === "string" || typeof token === "function",
    "token",
    "a string or a function",
  );
  expect(
    ["auto", "websocket", "http"].includes(transport),
    "transport",
    '"auto", "websocket" or "http"',
  );
  expect(
    ["omit", "same-origin", "include"].includes(credentials),
    "credentials",
    '"omit", "same-origin" or "include"',
  );
  expect(signal === undefined || signal instanceof AbortSignal, "signal", "an AbortSignal");
  checkDuration("connectTimeoutMs", options.connectTimeoutMs);
  checkDuration("reconnectMs", options.reconnectMs);
}

/** @throws {TypeError | RangeError} An option is unknown or has a wrong value. */
export function checkCallOptions(options: ClientCallOptions = {}): ClientCallOptions {
  checkNames("the call", options, CALL_NAMES);
  const { timeoutMs, signal, traceparent = "" } = options;
  checkDuration("timeoutMs", timeoutMs);
  expect(signal === undefined || signal instanceof AbortSignal, "signal", "an AbortSignal");
  expect(typeof traceparent === "string", "traceparent", "a string");
  return options;
}

/**
 * The URLs to connect to. In a browser, an address may be relative to the page.
 *
 * @throws {TypeError} There is no address, or one is not an HTTP URL.
 */
export function urlsOf(addresses: string | URL | readonly (string | URL)[]): string[] {
  const page: string | undefined = Reflect.get(globalThis, "location")?.href;
  const urls = [addresses].flat().map((address) => {
    const url = URL.canParse(String(address), page) ? new URL(address, page) : undefined;
    if (url === undefined || !/^https?:$/.test(url.protocol)) {
      throw new TypeError(`Cannot connect to "${address}": expected an http or https URL`);
    }
    return `${url.origin}${url.pathname.replace(/\/?$/, "/connect")}${url.search}`;
  });
  if (urls.length === 0) throw new TypeError("Cannot connect: the list of addresses is empty");
  return urls;
}

function expect(isValid: boolean, name: string, what: string): void {
  if (!isValid) throw new TypeError(`Cannot set option "${name}": expected ${what}`);
}

function checkDuration(name: string, value = 0): void {
  if (typeof value === "number" && value >= 0) return;
  throw new RangeError(`Cannot set option "${name}" to ${value}: expected 0 or more`);
}
