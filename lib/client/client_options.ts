/** The options of `connect`, which makes a client of a gateway, and of that client's calls. */

import {
  abortSignal,
  boolean,
  callback,
  check,
  checkOptions,
  duration,
  oneOf,
  type OptionTable,
  secret,
  text,
} from "../base/options.ts";
import { withoutQuery } from "./error_conversion.ts";

/**
 * Whether a client has a connection.
 *
 * It is `"closed"` after `close`, and when the client has given up. In the second case, the next
 * call tries again.
 */
export type ClientState = "connecting" | "connected" | "reconnecting" | "closed";

/** The options of `connect`. */
export interface ConnectOptions {
  /**
   * What `identify` of the gateway gets as `Authorization: Bearer <token>`. It is never in a URL.
   *
   * A function is called for each connection, and whenever the gateway identifies the user again.
   */
  readonly token?: string | (() => string | undefined | Promise<string | undefined>);
  /**
   * `"auto"` tries a WebSocket first, and plain HTTP requests if that fails or is not open after a
   * second. It takes whichever connects first. When it first falls back, it says why on the
   * console. Over HTTP, the client receives through one long-lived response and sends by `POST`.
   * That needs sticky sessions, and over HTTP/1.1 it takes one of the browser's six connections to
   * the host. Set `"http"` if the server cannot upgrade to a WebSocket.
   *
   * @default "auto"
   */
  readonly transport?: "auto" | "websocket" | "http";
  /**
   * Whether a browser sends cookies with plain HTTP requests, as in `fetch`.
   *
   * For a gateway of another origin, set `"include"` here, and `credentials: true` in its `cors`.
   *
   * @default "same-origin"
   */
  readonly credentials?: "omit" | "same-origin" | "include";
  /**
   * Milliseconds for one attempt to connect, and for one call of `token`.
   *
   * A page that is online again, or has slept through three heartbeats, tests its connection and
   * waits twice as long for the answer. While it has unanswered calls or uploads, it also waits for
   * one heartbeat of the gateway.
   *
   * @default 5_000
   */
  readonly connectTimeoutMs?: number;
  /**
   * Milliseconds for which the client tries to replace a lost connection.
   *
   * Then the waiting calls fail with `"node-unreachable"`. The next call tries again. With
   * `Infinity`, only a gateway that refuses the user ends the attempts.
   *
   * `$changes` and topics with `onGap` continue on any gateway, and fail after this time too,
   * unless the gateway answers that it is at a limit.
   *
   * Attempts have random pauses of up to 3 s. A connection that ends within a second, without an
   * answer, is a failed attempt. Meanwhile, only an `onState` or a waiting call keeps the process
   * alive.
   *
   * @default 30_000
   */
  readonly reconnectMs?: number;
  /**
   * Whether the connection is closed at `pagehide`, when the user leaves the page.
   *
   * Without it, a page in the browser's back/forward cache keeps its streams open until it misses
   * the heartbeats. With it, sent calls fail with `"node-lost"` and new ones wait, also those of a
   * later `pagehide` listener. A page that comes back reconnects, and its subscriptions go on.
   *
   * @default false
   */
  readonly closeOnHide?: boolean;
  /**
   * Is told each change of the client's `state`, from `"connecting"` on.
   *
   * `reason` is the error that has ended the connection or the attempts, if there is one.
   */
  readonly onState?: (state: ClientState, reason?: unknown) => void;
  /** Ends the wait of `connect`, which then rejects with the reason. */
  readonly signal?: AbortSignal | undefined;
}

/** The options of one call of a client. */
export interface ClientCallOptions {
  /**
   * Milliseconds to wait for the answer, or for a stream to open. The deadline travels with the
   * call.
   *
   * @default the gateway's `limits.callTimeoutMs`, which is also the maximum
   */
  readonly timeoutMs?: number | undefined;
  /** Cancels the call or its stream: `context().signal` of the actor aborts. */
  readonly signal?: AbortSignal | undefined;
  /** The W3C `traceparent` of the operation that the call belongs to. */
  readonly traceparent?: string | undefined;
  /** The W3C `tracestate` that belongs to `traceparent`. */
  readonly tracestate?: string | undefined;
}

/** The options of `read`. */
export interface ClientReadOptions extends ClientCallOptions {
  /**
   * Makes the stream subscribe again when it is interrupted, and is called once it has.
   *
   * Messages may be missing at this place of the stream. The next one waits for the promise that
   * the function returns. If it throws, the stream fails. It also replaces the error
   * `"reader-evicted"`.
   */
  readonly onGap?: () => unknown;
}

/** The checks of {@link ConnectOptions}. */
export const CONNECT_OPTIONS: OptionTable<ConnectOptions> = {
  token: /* @__PURE__ */ secret(
    /* @__PURE__ */ check("a text or a function", (v) => text.accepts(v) || callback.accepts(v)),
  ),
  transport: /* @__PURE__ */ oneOf("auto", "websocket", "http"),
  credentials: /* @__PURE__ */ oneOf("omit", "same-origin", "include"),
  connectTimeoutMs: duration,
  reconnectMs: duration,
  closeOnHide: boolean,
  onState: callback,
  signal: abortSignal,
};

const CALL_OPTIONS: OptionTable<ClientCallOptions> = {
  timeoutMs: duration,
  signal: abortSignal,
  traceparent: text,
  tracestate: text,
};

/** The checks of {@link ClientReadOptions}. */
export const READ_OPTIONS: OptionTable<ClientReadOptions> = /* @__PURE__ */ Object.assign({
  onGap: callback,
}, CALL_OPTIONS);

/** @throws {TypeError | RangeError} An option is unknown or has a wrong value. */
export function checkCallOptions(options: ClientCallOptions = {}): ClientCallOptions {
  checkOptions("the call", options, CALL_OPTIONS);
  return options;
}

/**
 * The URLs to connect to: each address with `/connect` added, the gateway's route for clients. In a
 * browser, an address may be relative to the page.
 *
 * @throws {TypeError} There is no address, or one is not an HTTP URL.
 */
export function urlsOf(addresses: string | URL | readonly (string | URL)[]): string[] {
  const page: string | undefined = Reflect.get(globalThis, "location")?.href;
  const urls = [addresses].flat().map(String).map((address) => {
    const url = URL.canParse(address, page) ? new URL(address, page) : undefined;
    if (url === undefined || !/^https?:$/.test(url.protocol)) {
      throw new TypeError(
        `Cannot connect to "${withoutQuery(address)}": expected an http or https URL`,
      );
    }
    return `${url.origin}${url.pathname.replace(/\/?$/, "/connect")}${url.search}`;
  });
  if (urls.length === 0) throw new TypeError("Cannot connect: the list of addresses is empty");
  return urls;
}
