/**
 * Finds a gateway that answers.
 *
 * @module
 */

import { asError, isPulsingError } from "../errors.ts";
import { type Clock, sleep } from "../world/clock.ts";
import { type Random, randomFraction } from "../world/random.ts";
import { fetchChannel, type OpenChannel, webSocketChannel } from "./channel.ts";
import { retryableError } from "./error_conversion.ts";
import type { ConnectOptions } from "./client_options.ts";
import { Connection, type ConnectionHost } from "./single_connection.ts";

const FIRST_PAUSE_MS = 100;
const LONGEST_PAUSE_MS = 3_000;

/** Opens the connections of a client, and owns them. */
export class Dialler {
  /** The last one that worked is first: only that gateway can resume its streams. */
  #urls: readonly string[];
  readonly #channels: readonly OpenChannel[];
  readonly #host: ConnectionHost;
  readonly #random: Random;
  readonly #connections = new Set<Connection>();
  readonly #closing = new AbortController();

  constructor(urls: readonly string[], options: ConnectOptions, clock: Clock, random: Random) {
    const { token, transport = "auto", credentials, connectTimeoutMs = 5_000 } = options;
    this.#urls = urls;
    this.#random = random;
    this.#channels = [
      ...transport === "http" ? [] : [webSocketChannel],
      ...transport === "websocket" ? [] : [fetchChannel],
    ];
    this.#host = {
      clock,
      connectTimeoutMs,
      init: credentials ? { credentials } : {},
      token: typeof token === "function" ? token : () => token,
    };
  }

  /**
   * Tries each address once.
   *
   * @throws What the option `token` throws, the refusal of a gateway, or `"node-unreachable"`.
   */
  async dial(): Promise<Connection> {
    let cause: unknown;
    for (const url of this.#urls) {
      const token = await this.#token();
      try {
        const connection = await this.#open(url, token);
        this.#urls = [...new Set([url, ...this.#urls])];
        return connection;
      } catch (error) {
        if (isRefusal(error)) throw error;
        cause = error;
      }
    }
    throw retryableError(
      "node-unreachable",
      `Cannot connect to ${this.#urls.join(", ")}: no gateway is available (${reasonOf(cause)})`,
      cause,
    );
  }

  /** Dials until `timeoutMs` have passed. Random pauses spread the clients of a lost gateway. */
  async redial(timeoutMs: number): Promise<Connection> {
    const { clock } = this.#host;
    const deadline = clock.now() + timeoutMs;
    for (let pauseMs = FIRST_PAUSE_MS;; pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS)) {
      const delayMs = Math.min(pauseMs * randomFraction(this.#random), deadline - clock.now());
      await sleep(clock, delayMs, this.#closing.signal);
      try {
        return await this.dial();
      } catch (error) {
        if (isRefusal(error) || clock.now() >= deadline) throw error;
      }
    }
  }

  /** Ends all attempts and connections. */
  async close(reason: unknown): Promise<void> {
    this.#closing.abort(reason);
    for (const connection of this.#connections) connection.close(reason);
    await Promise.all([...this.#connections].map(({ closed }) => closed));
  }

  /** Asks for a token, but does not wait for it once the client is closed. */
  async #token(): Promise<string | undefined> {
    const { signal } = this.#closing;
    signal.throwIfAborted();
    const closed = new Promise<never>((_, reject) => signal.onabort = () => reject(signal.reason));
    closed.catch(() => {}); // it only matters during the race
    return await Promise.race([this.#host.token(), closed]);
  }

  async #open(url: string, token: string | undefined): Promise<Connection> {
    let failure: unknown;
    for (const open of this.#channels) {
      this.#closing.signal.throwIfAborted();
      let connection: Connection | undefined;
      try {
        const opening = connection = new Connection(url, open, this.#host, token);
        this.#connections.add(opening);
        void opening.closed.then(() => this.#connections.delete(opening));
        await opening.ready;
        return opening;
      } catch (error) {
        failure = error;
        if (connection?.channel.hasOpened) break;
      }
    }
    throw failure;
  }
}

/** The cause of a lost connection tells a wrong path from a server that is down. */
function reasonOf(thrown: unknown): string {
  const error = asError(thrown);
  return (error.cause instanceof Error ? error.cause : error).message;
}

/** Whether every gateway would give this answer. */
function isRefusal(error: unknown): boolean {
  return isPulsingError(error) &&
    ["unauthenticated", "business", "handshake-failed"].includes(error.kind);
}
