/**
 * Opens the connections of the client library: it tries the addresses given to `connect` until a
 * gateway answers. In a browser, it also tests or closes them when the page wakes or is left.
 */

import { isPulsingError } from "../base/errors.ts";
import { Backoff } from "../base/platform/backoff.ts";
import { endsWithin, sleep, type Timers } from "../base/platform/clock.ts";
import { warnOnConsole } from "../base/platform/console_warning.ts";
import type { Random } from "../base/platform/random.ts";
import { fetchChannel, type OpenChannel, reasonOf, webSocketChannel } from "./channel.ts";
import { retryableError, withoutQuery } from "./error_conversion.ts";
import type { ConnectOptions } from "./client_options.ts";
import { Connection, type ConnectionHost } from "./single_connection.ts";

const FIRST_PAUSE_MS = 100;
const LONGEST_PAUSE_MS = 3_000;

/** Milliseconds after which plain HTTP races a WebSocket that has not opened. */
const FALLBACK_AFTER_MS = 1_000;

/** A connection that ends sooner than this, without an answer, has not ended an outage. */
const STEADY_MS = 1_000;

/** After these events of a page, a socket may be dead although it looks open. */
const WAKE_EVENTS = ["online", "visibilitychange", "pageshow"];

/** What a dialler needs of its surroundings. */
export interface DiallerWorld {
  readonly clock: Timers;
  /** For the pauses between attempts, which must not keep an idle process alive. */
  readonly pauseClock: Timers;
  readonly random: Random;
  /** The window or the worker. Node's global object has no events. */
  readonly page: {
    readonly document?: { readonly hidden: boolean };
    addEventListener?(type: string, listener: () => void, options: { signal: AbortSignal }): void;
  };
}

/** Opens the connections of a client, and owns them. */
export class Dialler {
  /** The last one that worked is first: only that gateway can resume its streams. */
  #urls: readonly string[];
  readonly #options: ConnectOptions;
  readonly #world: DiallerWorld;
  readonly #host: ConnectionHost;
  readonly #connections = new Set<Connection>();
  readonly #closing = new AbortController();
  /** Aborts at `close`. */
  readonly closed: AbortSignal = this.#closing.signal;
  readonly reconnectMs: number;
  readonly #backoff: Backoff;
  #giveUpAt = 0;
  /** What the last `redial` has opened, and when. */
  #replacement: readonly [Connection, number] | undefined = undefined;
  #hasWarned = false;
  /** Set while the page is left, with `closeOnHide`. Resolves when it is shown again. */
  #hidden: PromiseWithResolvers<void> | undefined = undefined;

  constructor(urls: readonly string[], options: ConnectOptions, world: DiallerWorld) {
    const { credentials, connectTimeoutMs = 5_000 } = options;
    this.#urls = urls;
    this.#options = options;
    this.#world = world;
    this.reconnectMs = options.reconnectMs ?? 30_000;
    this.#backoff = new Backoff(FIRST_PAUSE_MS, LONGEST_PAUSE_MS, {
      random: world.random,
      share: 1,
    });
    this.#host = {
      clock: world.clock,
      connectTimeoutMs,
      init: credentials ? { credentials } : {},
      token: () => this.#token(),
    };
    for (const type of WAKE_EVENTS) this.#listen(type, () => this.#onWake(type));
    if (options.closeOnHide) {
      this.#listen("pagehide", () => this.#onHide());
      this.#listen("pageshow", () => this.#onShow());
    }
  }

  /**
   * Tries each address once. With `closeOnHide`, it waits while the page is left.
   *
   * @throws What the option `token` throws, the refusal of a gateway, or `"node-unreachable"`.
   */
  async dial(): Promise<Connection> {
    if (this.#hidden) await this.#hidden.promise;
    let cause: unknown;
    for (const url of this.#urls) {
      const token = await this.#token();
      try {
        const connection = await this.#open(url, token);
        this.#urls = [...new Set([url, ...this.#urls])];
        return connection;
      } catch (error) {
        if (isRefusal(error)) throw error;
        if (this.#hidden) return await this.dial();
        cause = error;
      }
    }
    throw this.#unavailable(cause);
  }

  /** Lets `redial` try for `reconnectMs` from now on. */
  extend(): void {
    this.#giveUpAt = this.#world.clock.now() + this.reconnectMs;
  }

  /**
   * Dials until `reconnectMs` is over. Random pauses spread the clients of a lost gateway.
   *
   * The time and the backoff begin anew, unless the last replacement has ended within `STEADY_MS`
   * without an answer. The caller makes one call at a time.
   *
   * @param lost Why the connection has ended; `undefined` if its gateway is shutting down.
   *
   * @throws What the last {@link dial} has thrown, `"node-unreachable"`, or the reason of `close`.
   */
  async redial(lost: unknown): Promise<Connection> {
    const { clock, pauseClock } = this.#world;
    const [last, openedAt = -Infinity] = this.#replacement ?? [];
    this.#replacement = undefined;
    if (last?.hasAnswered || clock.now() - openedAt > STEADY_MS) {
      this.extend();
      this.#backoff.reset();
    } else if (clock.now() >= this.#giveUpAt) throw this.#unavailable(lost ?? "it shuts down");
    while (true) {
      const pauseMs = Math.min(this.#backoff.next(), this.#giveUpAt - clock.now());
      await sleep(pauseClock, pauseMs, this.closed);
      try {
        this.#replacement = [await this.dial(), clock.now()];
        return this.#replacement[0];
      } catch (error) {
        if (isRefusal(error) || clock.now() >= this.#giveUpAt) throw error;
      }
    }
  }

  /** Ends all attempts and connections. */
  async close(reason: unknown): Promise<void> {
    this.#closing.abort(reason);
    this.#onShow();
    for (const connection of this.#connections) connection.close(reason);
    await Promise.all([...this.#connections].map(({ closed }) => closed));
  }

  #listen(type: string, listener: () => void): void {
    this.#world.page.addEventListener?.(type, listener, { signal: this.closed });
  }

  #onWake(type: string): void {
    if (type === "visibilitychange" && this.#world.page.document?.hidden) return;
    for (const connection of this.#connections) connection.probe();
  }

  #onHide(): void {
    this.#hidden ??= Promise.withResolvers();
    for (const connection of this.#connections) connection.close(pageLeft());
  }

  #onShow(): void {
    this.extend(); // the time in the back/forward cache was no outage
    this.#hidden?.resolve();
    this.#hidden = undefined;
  }

  /** Asks for a token, but waits only for `connectTimeoutMs`, and not once the client is closed. */
  async #token(): Promise<string | undefined> {
    const { token } = this.#options;
    const { clock, connectTimeoutMs } = this.#host;
    this.closed.throwIfAborted();
    if (typeof token !== "function") return token;
    const answered = new AbortController();
    const signal = AbortSignal.any([answered.signal, this.closed]);
    const asking = token();
    const late = sleep(clock, connectTimeoutMs, signal).then(() => {
      const why = `the option "token" took longer than "connectTimeoutMs" (${connectTimeoutMs} ms)`;
      throw retryableError("node-unreachable", `Cannot get a token: ${why}`);
    });
    return await Promise.race([asking, late]).finally(() => answered.abort());
  }

  /**
   * Connects to one address. A connection that fails or times out closes itself, and its `ready`
   * rejects. So only the loser of a race has to be closed here.
   */
  async #open(url: string, token: string | undefined): Promise<Connection> {
    const { transport = "auto" } = this.#options;
    const first = this.#begin(url, transport === "http" ? fetchChannel : webSocketChannel, token);
    let why = `Cannot open a WebSocket: no answer within ${FALLBACK_AFTER_MS} ms`;
    const settled = first.ready.catch((error) => why = reasonOf(error));
    await endsWithin(this.#host.clock, settled, FALLBACK_AFTER_MS);
    if (transport !== "auto" || first.channel.hasOpened) return await first.ready;
    const second = this.#begin(url, fetchChannel, token);
    const winner = await Promise.any([first.ready, second.ready])
      .catch(() => first.channel.hasOpened ? first.ready : second.ready); // the better reason
    if (winner === second) this.#warn(url, why);
    (winner === first ? second : first).close(undefined);
    return winner;
  }

  #begin(url: string, open: OpenChannel, token: string | undefined): Connection {
    this.closed.throwIfAborted();
    if (this.#hidden) throw pageLeft();
    const connection = new Connection(url, open, this.#host, token);
    this.#connections.add(connection);
    void connection.closed.then(() => this.#connections.delete(connection));
    return connection;
  }

  #unavailable(cause: unknown): Error {
    const why = `no gateway is available (${reasonOf(cause)})`;
    const urls = this.#urls.map((url) => withoutQuery(url)).join(", ");
    return retryableError("node-unreachable", `Cannot connect to ${urls}: ${why}`, cause);
  }

  #warn(url: string, why: string): void {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    const what = `The client uses plain HTTP for ${withoutQuery(url)} (${why})`;
    warnOnConsole(
      `${what}. Let the server and its proxy pass "Upgrade" and "Host", or set transport: "http". ` +
        "On Bun, call app.fetch(request, server)",
    );
  }
}

function pageLeft(): Error {
  return retryableError("node-lost", "Cannot get an answer: the page was left");
}

/** Whether every gateway would give this answer, also later. A 429 of `identify` is temporary. */
function isRefusal(error: unknown): boolean {
  return isPulsingError(error) && Reflect.get(error, "code") !== 429 &&
    ["unauthenticated", "business", "handshake-failed"].includes(error.kind);
}
