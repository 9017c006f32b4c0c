/**
 * Sends the streamed result of a plain HTTP call of the gateway, as server-sent events or as JSON
 * lines.
 *
 * @module
 */

import type { Context } from "../../http/http_app.ts";
import { type HttpError, toHttpError } from "../../http/http_error.ts";
import { STREAM_HEADERS } from "../../http/long_response_settings.ts";
import { randomFraction } from "../../base/platform/random.ts";
import { spreadMs } from "../calls/rechecks.ts";
import type { Caller, GatewayState } from "../calls/gateway_state.ts";
import type { OpenStream, Operation } from "../calls/operation.ts";
import { errorJson } from "./json.ts";

/** The items of one turn of the event loop leave together, up to this many characters. */
const BATCH_LENGTH = 16_384;

/** A producer that computes without pausing is interrupted this often, so that its items leave. */
const BATCH_MS = 4;

/** The longest time between heartbeats. `Bun.serve` may close a stream after 8 quiet seconds. */
const MAX_QUIET_MS = 5_000;

/** How a stream is written. */
export interface StreamFormat {
  readonly contentType: string;
  /** Keeps proxies from closing a quiet stream; empty where parsers would trip over it. */
  readonly heartbeat: string;
  readonly end: string;
  item(json: string, id: string | undefined): string;
  error(json: string): string;
}

/** Server-sent events. */
export const EVENTS: StreamFormat = {
  contentType: "text/event-stream",
  heartbeat: ":\n\n",
  end: "event: end\ndata: null\n\n",
  item: (json, id) => id === undefined ? `data: ${json}\n\n` : `id: ${id}\ndata: ${json}\n\n`,
  error: (json) => `event: error\ndata: ${json}\n\n`,
};

/** One line of JSON for each item. */
export const LINES: StreamFormat = {
  contentType: "application/x-ndjson",
  heartbeat: "",
  end: "",
  item: (json) => `${json}\n`,
  error: (json) => `${json}\n`,
};

/** What a streamed response needs besides its items. */
export interface StreamSettings {
  readonly format: StreamFormat;
  readonly gatewayState: GatewayState;
  readonly operation: Operation<string>;
  readonly caller: Caller;
}

const encoder = new TextEncoder();

/** Makes the response. It takes items only as fast as the server reads its body. */
export function streamResponse(stream: OpenStream<string>, settings: StreamSettings): Response {
  const { streamId } = stream;
  const headers = {
    ...STREAM_HEADERS,
    "content-type": settings.format.contentType,
    ...(streamId !== undefined && { "pulsing-stream": streamId }),
  };
  return new Response(new ReadableStream(new StreamBody(stream, settings), { highWaterMark: 0 }), {
    headers,
  });
}

/**
 * A middleware that lets an `EventSource` try again after a failure that may pass.
 *
 * A browser closes it for good at any status but 200, and reconnects when a stream ends.
 */
export async function keepEventSource(context: Context, next: () => Promise<void>): Promise<void> {
  await next();
  const { req, res } = context;
  const isEventSource = req.header("accept")?.toLowerCase() === EVENTS.contentType;
  if (!isEventSource || (res.status !== 410 && res.status !== 429 && res.status < 500)) return;
  const forgetId = res.status === 410 ? "id:\n" : ""; // so that it begins afresh
  const headers = { ...STREAM_HEADERS, "content-type": EVENTS.contentType };
  context.res = new Response(forgetId + EVENTS.error(await res.text()), { headers });
}

/**
 * Checks a long request again and again. Its user is identified by that request, since it has no
 * fresh token. So no check comes early: it could end a stream that has just outlived its token.
 *
 * @returns A function that stops it.
 */
export function keepIdentifying(
  { gatewayState, operation, caller }: Omit<StreamSettings, "format">,
  onRefused: (error: HttpError) => void,
): () => void {
  if (!gatewayState.checksAgain(caller)) return () => {};
  const { settings: { limits: { reidentifyMs } }, resources: { random } } = gatewayState;
  const identify = () => gatewayState.identify(caller.request, () => "", caller);
  const rechecks = operation.rechecks(identify, onRefused);
  rechecks.checkAfter(reidentifyMs + spreadMs(gatewayState) * randomFraction(random), reidentifyMs);
  return rechecks.stop;
}

class StreamBody {
  readonly #stream: OpenStream<string>;
  readonly #settings: StreamSettings;
  #position: number;
  #text = "";
  #state: "open" | "ended" | "cancelled" = "open";
  #isFirst = true;
  #isFilling = false;
  #wake: (() => void) | undefined = undefined;
  readonly #stopIdentifying: () => void;

  constructor(stream: OpenStream<string>, settings: StreamSettings) {
    this.#stream = stream;
    this.#settings = settings;
    this.#position = stream.position;
    const onRefused = (error: HttpError) => this.#finish(settings.format.error(errorJson(error)));
    this.#stopIdentifying = keepIdentifying(settings, onRefused);
  }

  async pull(controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> {
    const { gatewayState: { resources: { clock } }, format: { heartbeat } } = this.#settings;
    void this.#fill();
    await new Promise<void>((resolve) => clock.defer(resolve));
    // Some servers send the head only with the first bytes of the body.
    if (this.#isFirst) this.#text ||= heartbeat;
    this.#isFirst = false;
    if (this.#text === "" && this.#state === "open") await this.#nextText();
    if (this.#state === "cancelled") return;
    if (this.#text !== "") controller.enqueue(encoder.encode(this.#text));
    this.#text = "";
    if (this.#state === "ended") controller.close();
  }

  cancel(): void {
    this.#state = "cancelled";
    this.#wake?.();
    this.#stopIdentifying();
    this.#settings.operation.detach();
  }

  async #nextText(): Promise<void> {
    const { gatewayState: { settings, resources: { clock } }, format: { heartbeat } } =
      this.#settings;
    const quietMs = Math.min(settings.limits.heartbeatMs, MAX_QUIET_MS);
    const timer = heartbeat === ""
      ? undefined
      : clock.setTimer(() => this.#write(heartbeat), quietMs);
    await new Promise<void>((wake) => this.#wake = wake);
    timer?.cancel();
  }

  async #fill(): Promise<void> {
    if (this.#isFilling) return;
    this.#isFilling = true;
    const { items, idPrefix } = this.#stream;
    const { format, gatewayState: { resources: { clock } } } = this.#settings;
    const until = clock.now() + BATCH_MS;
    try {
      while (this.#state === "open" && this.#text.length < BATCH_LENGTH) {
        const next = await items.pull();
        if (next.done) this.#finish(format.end);
        else this.#write(format.item(next.value, idPrefix?.concat(`${this.#position++}`)));
        if (clock.now() > until) break;
      }
    } catch (error) {
      this.#finish(format.error(errorJson(toHttpError(error))));
    }
    this.#isFilling = false;
  }

  #finish(text: string): void {
    this.#write(text);
    if (this.#state === "open") this.#state = "ended";
    this.#stopIdentifying();
  }

  #write(text: string): void {
    if (this.#state !== "open") return;
    this.#text += text;
    this.#wake?.();
    this.#wake = undefined;
  }
}
