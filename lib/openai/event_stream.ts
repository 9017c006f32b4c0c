/**
 * The body of a streamed response of the OpenAI API. It writes server-sent events at the pace of
 * the client.
 *
 * @module
 */

import { STREAM_HEADERS } from "../http/long_response_settings.ts";
import { afterMicrotasks } from "../base/platform/after_microtasks.ts";

const HEADERS = { "content-type": "text/event-stream", ...STREAM_HEADERS };

/** Characters at which a chunk leaves, although more events are ready. */
const MAX_CHUNK_CHARS = 65_536;

const encoder = new TextEncoder();

/**
 * Sends events at the pace of the client.
 *
 * Events that are ready in one turn of the event loop leave as one chunk, because each chunk costs
 * a system call on both sides. No event waits for a later one.
 */
export class EventStream {
  readonly response: Response;
  #controller: ReadableStreamDefaultController<Uint8Array> | undefined;
  #text = "";
  #isWanted = false;
  #isFlushDue = false;
  #isQuiet = true;
  #onWanted: (() => void) | undefined;

  /** @param onLeft Called if the client leaves. Later events are dropped. */
  constructor(onLeft: () => void) {
    const body = new ReadableStream<Uint8Array>({
      start: (controller) => {
        this.#controller = controller;
      },
      pull: () => {
        this.#isWanted = true;
        this.#flushSoon();
        this.#onWanted?.();
      },
      cancel: () => {
        this.#controller = undefined;
        onLeft();
        this.#onWanted?.();
      },
    }, { highWaterMark: 0 });
    this.response = new Response(body, { headers: HEADERS });
  }

  /**
   * Adds events. If it returns `false`, wait for {@link EventStream.wanted} before the next ones.
   */
  write(events: string): boolean {
    this.#text += events;
    this.#isQuiet = false;
    if (this.#text.length >= MAX_CHUNK_CHARS) this.#flush();
    else this.#flushSoon();
    return this.#isWanted;
  }

  /** Resolves when the client reads on, or has left; at once if it has done so since `write`. */
  wanted(): Promise<void> {
    if (this.#isWanted || this.#controller === undefined) return Promise.resolve();
    return new Promise((resolve) => this.#onWanted = resolve);
  }

  /** Sends a comment, which clients skip, if there has been no event since the last call. */
  keepAlive(): void {
    if (this.#isQuiet && this.#text === "") this.write(": keep-alive\n\n");
    this.#isQuiet = true;
  }

  /** Ends the body with these events. */
  close(events: string): void {
    this.#text += events;
    this.#isWanted = true; // the last chunk need not wait for the client
    this.#flush();
    this.#controller?.close();
    this.#controller = undefined;
  }

  #flushSoon(): void {
    if (this.#isFlushDue || !this.#isWanted || this.#text === "") return;
    this.#isFlushDue = true;
    afterMicrotasks(() => {
      this.#isFlushDue = false;
      this.#flush();
    });
  }

  #flush(): void {
    if (!this.#isWanted || this.#text === "") return;
    const bytes = encoder.encode(this.#text);
    this.#text = "";
    this.#isWanted = false;
    this.#controller?.enqueue(bytes);
  }
}
