/**
 * The two transports with which the client library exchanges bytes with a gateway: a WebSocket, or
 * plain `fetch` with one long response and a `POST` for each batch that it sends.
 */

import { asError } from "../base/errors.ts";
import { propertiesOf } from "../base/properties.ts";
import { withoutQuery } from "./error_conversion.ts";
import {
  CONNECTION_HEADER,
  type FrameBatch,
  MAX_MESSAGE_BYTES,
  piecesOf,
} from "./protocol/frames.ts";

/** An error may quote the whole page of a proxy. */
const MAX_ERROR_LENGTH = 600;

/** Ordered bytes in both directions. */
export interface Channel {
  /** Whether the gateway has accepted the channel. */
  readonly hasOpened: boolean;
  /** Sends the frames of the outbox as soon as it can. */
  flush(): void;
  /** Resolves when flushed frames have left. Absent if `close` does not drop them. */
  sent?(): Promise<void> | undefined;
  /** Resolves when its resources are released. */
  close(): Promise<void>;
}

/** The owner of a channel. */
export interface ChannelHost {
  readonly outbox: FrameBatch;
  onBytes(bytes: Uint8Array): void;
  /** The channel has ended, or could not be opened. May be called more than once. */
  onClose(cause?: unknown): void;
}

/**
 * Opens a channel. It calls its host only after it has returned, and reports a failure through
 * `onClose`. The host calls `close` in any case.
 */
export type OpenChannel = (url: string, host: ChannelHost, init: RequestInit) => Channel;

/** One WebSocket. */
export const webSocketChannel: OpenChannel = (url, host) => {
  let socket: WebSocket;
  try {
    socket = new WebSocket(url.replace(/^http/, "ws"));
  } catch (error) { // the runtime has none, or the page may not use it
    queueMicrotask(() => host.onClose(safeError(url, reasonOf(error))));
    return { hasOpened: false, flush() {}, close: () => Promise.resolve() };
  }
  const closed = new Promise<void>((resolve) => {
    const onEnd = (event: Event) => {
      const why = propertiesOf(event)["message"] || "it was refused"; // browsers hide the reason
      const cause = safeError(url, `Cannot open a WebSocket: ${why}`.replace(/\.$/, ""));
      resolve(host.onClose(channel.hasOpened ? undefined : cause));
    };
    socket.onclose = onEnd;
    socket.onerror = onEnd;
  });
  const channel = {
    hasOpened: false,
    flush() {
      if (socket.readyState !== WebSocket.OPEN) return;
      // The default size of a piece is below `MAX_MESSAGE_BYTES`.
      for (const piece of piecesOf(host.outbox.take())) socket.send(piece);
    },
    close() {
      socket.close();
      return closed;
    },
  };
  socket.binaryType = "arraybuffer";
  socket.onmessage = ({ data }) => {
    channel.hasOpened = true; // not before: some servers answer an upgrade and then drop it
    host.onBytes(new Uint8Array(data));
  };
  socket.onopen = channel.flush;
  return channel;
};

/** One long response for all that the gateway sends, and one `POST` at a time for the way there. */
export const fetchChannel: OpenChannel = (url, host, init) => {
  const closing = new AbortController();
  const headers: Record<string, string> = {};
  let sending: Promise<void> | undefined;
  const fail = (error: unknown) => host.onClose(safeError(url, reasonOf(error)));
  const post = async (body: Uint8Array<ArrayBuffer> | null) => {
    const { signal } = closing;
    const response = await fetch(url, { ...init, method: "POST", headers, body, signal });
    if (response.ok) return response;
    throw new Error(`Cannot post to ${url}: ${response.status} ${await response.text()}`);
  };
  const receive = async () => {
    // SvelteKit takes a `POST` without a type for a forged form, and refuses it. The type is not
    // sent at first, since an app's own answer to a CORS preflight may not allow it.
    const response = await post(null).catch(() => {
      headers["content-type"] = "application/octet-stream";
      return post(null);
    });
    const reader = response.body?.getReader();
    const id = response.headers.get(CONNECTION_HEADER);
    if (!id || !reader) throw new Error(`Cannot use ${url}: it is not a gateway`);
    // On Deno, a `fetch` ignores its signal once its `Response` has been garbage collected.
    closing.signal.addEventListener("abort", () => reader.cancel().catch(() => {}));
    headers[CONNECTION_HEADER] = id;
    channel.hasOpened = true;
    channel.flush();
    while (true) {
      const { done, value } = await reader.read();
      if (done) return;
      host.onBytes(value);
    }
  };
  const send = async () => {
    while (host.outbox.bytes > 0) {
      for (const body of piecesOf(host.outbox.take(), MAX_MESSAGE_BYTES)) await post(body);
    }
    // Not after a failure: bytes are then missing, so nothing more may be sent.
    sending = undefined;
  };
  const receiving = receive().then(host.onClose, fail);
  const channel = {
    hasOpened: false,
    flush() {
      if (channel.hasOpened && host.outbox.bytes > 0) sending ??= send().catch(fail);
    },
    sent: () => sending,
    async close() {
      closing.abort();
      await Promise.all([receiving, sending]);
    },
  };
  return channel;
};

/** The cause of a lost connection shows whether the path is wrong or the server is down. */
export function reasonOf(thrown: unknown): string {
  const error = asError(thrown);
  return (error.cause instanceof Error ? error.cause : error).message;
}

/** It has no cause, because the errors of runtimes and the pages of proxies repeat the URL. */
function safeError(url: string, message: string): Error {
  return new Error(withoutQuery(url, message).slice(0, MAX_ERROR_LENGTH));
}
