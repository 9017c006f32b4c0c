/**
 * The HTTP client with which a page calls the routes of its chat. It notices a connection that is
 * lost or silent, and repeats requests with backoff.
 */

import { backoffMs } from "../../base/platform/backoff.ts";
import { sleep, type Timers } from "../../base/platform/clock.ts";
import { type Random, randomFraction } from "../../base/platform/random.ts";
import { withoutQuery } from "../error_conversion.ts";
import type { OpenChatOptions } from "./open_chat_types.ts";

/** A connection counts as lost after this time without a byte. The server writes every 5 s. */
const SILENCE_MS = 12_000;
/** The slowest upload that is expected. A request's timeout grows with its body at this rate. */
const UPLOAD_BYTES_PER_MS = 10;
const FIRST_PAUSE_MS = 250;
const LONGEST_PAUSE_MS = 5_000;

/** One request. */
export interface ServerRequest {
  /** What follows the option `api` in its URL. */
  readonly path: string;
  readonly method?: string;
  readonly headers?: RequestInit["headers"];
  /** The fields to post, beside those of the option `body`. */
  readonly json?: object;
  readonly signal?: AbortSignal | undefined;
}

interface Surroundings {
  readonly clock: Timers;
  readonly random: Random;
  /** Is called with whether the server has answered an attempt. */
  onAttempt(isReached: boolean): void;
}

type Options = Pick<OpenChatOptions, "api" | "headers" | "body" | "fetch">;

/** Sends a page's requests. If the server refuses one, it throws an error with the `status`. */
export class ChatServer {
  readonly #options: Options;
  readonly #around: Surroundings;

  constructor(options: Options, around: Surroundings) {
    this.#options = options;
    this.#around = around;
  }

  /** Returns a function that pauses before another attempt, for longer while attempts fail. */
  pauses(signal: AbortSignal | undefined): () => Promise<void> {
    const { clock, random } = this.#around;
    let failures = 0;
    let attemptAt = clock.now();
    return async () => {
      if (clock.now() - attemptAt > LONGEST_PAUSE_MS) failures = 0;
      const pauseMs = backoffMs(FIRST_PAUSE_MS, LONGEST_PAUSE_MS, failures++);
      await sleep(clock, pauseMs * (1 - randomFraction(random) / 2), signal);
      attemptAt = clock.now();
    };
  }

  /** Repeats a request until its whole response has arrived, and returns the JSON of that. */
  async call<T>(request: ServerRequest): Promise<T> {
    const pause = this.pauses(request.signal);
    while (true) {
      let text = "";
      for await (const piece of this.#attempt(request, "application/json")) {
        if (piece === undefined) return JSON.parse(text || "null");
        text += piece;
      }
      await pause();
    }
  }

  /** Repeats a request until its response has an event, and reads no further. */
  async deliver(request: ServerRequest): Promise<void> {
    const pause = this.pauses(request.signal);
    while (true) {
      for await (const _ of this.events(request)) return;
      await pause();
    }
  }

  /**
   * Yields the server-sent events of one attempt. If the connection fails, they end without an
   * error. The chat's routes write each event as one line with a JSON object; other lines are
   * ignored.
   */
  async *events<T>(request: ServerRequest): AsyncGenerator<T> {
    let rest = "";
    for await (const piece of this.#attempt(request, "text/event-stream")) {
      const lines = (piece ?? "").split("\n");
      lines[0] = rest + lines[0];
      rest = lines.pop() ?? "";
      for (const line of lines) if (line.startsWith("data: {")) yield JSON.parse(line.slice(6));
    }
  }

  /**
   * Yields the text of a response in pieces, and then `undefined` if it is complete. It just ends
   * after a lost connection, a temporary status or an abort on the way; the caller's next pause
   * then throws the reason of the abort.
   *
   * @throws A refusal, or what the options `headers` and `body` throw.
   */
  async *#attempt(request: ServerRequest, type: string): AsyncGenerator<string | undefined> {
    const { clock, onAttempt } = this.#around;
    const { api = "/api/chat", fetch = globalThis.fetch } = this.#options;
    const { signal } = request;
    const url = api.replace(/\/$/, "") + request.path;
    const init = await this.#initOf(request);
    signal?.throwIfAborted();
    const ending = new AbortController();
    const end = () => ending.abort();
    signal?.addEventListener("abort", end);

    /** Returns `undefined` if the work fails, takes too long or is aborted. */
    function watched<T>(work: () => Promise<T>, limitMs = SILENCE_MS): Promise<T | undefined> {
      return new Promise((resolve) => {
        const timer = clock.setTimer(end, limitMs);
        const settle = (value?: T) => {
          timer.cancel();
          ending.signal.onabort = null;
          resolve(value);
        };
        ending.signal.onabort = () => settle();
        if (ending.signal.aborted) settle();
        else Promise.resolve().then(work).then(settle, () => settle());
      });
    }

    let reader: { cancel(): Promise<void> } | undefined;
    let isReached = false;
    try {
      const limitMs = SILENCE_MS + (init.body?.length ?? 0) / UPLOAD_BYTES_PER_MS;
      const response = await watched(() => fetch(url, { ...init, signal: ending.signal }), limitMs);
      if (response === undefined || isPassing(response.status)) return;
      if (!isOfType(response, type)) {
        isReached = true;
        onAttempt(true);
        throw refusalOf(response, url, await watched(() => response.text()));
      }
      const body = (response.body ?? new Blob([]).stream()).getReader();
      reader = body;
      const decoder = new TextDecoder();
      while (true) {
        const read = await watched(() => body.read());
        if (read === undefined) return;
        // An empty response answers a JSON request, but a stream of events has to bring bytes.
        isReached ||= !read.done || type === "application/json";
        if (isReached) onAttempt(true);
        if (read.done) return yield undefined;
        yield decoder.decode(read.value, { stream: true });
      }
    } finally {
      signal?.removeEventListener("abort", end);
      reader?.cancel().catch(() => {});
      end();
      if (!isReached && !signal?.aborted) onAttempt(false);
    }
  }

  async #initOf(request: ServerRequest): Promise<RequestInit & { body?: string }> {
    const { method = "GET", json } = request;
    const headers = new Headers(await resolved(this.#options.headers));
    new Headers(request.headers).forEach((value, name) => headers.set(name, value));
    if (json !== undefined) headers.set("content-type", "application/json");
    const fields = json && { ...await resolved(this.#options.body), ...json };
    // An app's own `fetch` often spreads the headers, which needs a plain object.
    const init = { method, headers: Object.fromEntries(headers) };
    return fields ? { ...init, body: JSON.stringify(fields) } : init;
  }
}

function resolved<T>(given: T | (() => T | PromiseLike<T>)): T | PromiseLike<T> {
  return given instanceof Function ? given() : given;
}

/**
 * Whether a status is temporary: a timeout, or a server that is unavailable or unreachable.
 */
function isPassing(status: number): boolean {
  return status === 408 || status > 501;
}

function isOfType({ ok, status, headers }: Response, type: string): boolean {
  return status === 204 || (ok && `${headers.get("content-type")}`.startsWith(type));
}

/**
 * Makes the error of a refused request, with the response's text as its message. HTML is not used
 * as a message, since it comes from a proxy, a sign-in page or a wrong `api`. The text of a
 * 413 names limits that only the app's programmer can change.
 */
function refusalOf({ ok, status }: Response, url: string, text: string | undefined): Error {
  if (status === 413) {
    const error = new Error("Cannot send the message: it or a file is too large", { cause: text });
    return Object.assign(error, { status });
  }
  const isMessage = !ok && text && !text.trimStart().startsWith("<");
  const message = isMessage
    ? text
    : `Cannot use the chat: "${
      withoutQuery(url)
    }" gives a response that is not its own (${status})`;
  return Object.assign(new Error(message), { status });
}
