/** The contract between the port of a node and the HTTP application that it serves. */

/**
 * An accepted WebSocket for binary messages.
 *
 * @category Transports
 */
export interface AcceptedSocket {
  /** Bytes that were sent and have not left the process yet. */
  readonly bufferedBytes: number;
  /** Sends one message, and keeps the array. Does nothing after the socket has closed. */
  send(bytes: Uint8Array<ArrayBuffer>): void;
  /** Closes the socket after the messages that were sent. */
  close(): void;
}

/**
 * The callbacks for an {@link AcceptedSocket}. They must not throw.
 *
 * @category Transports
 */
export interface SocketEvents {
  /** A message has arrived. Text arrives as UTF-8. */
  onBytes(bytes: Uint8Array): void;
  /** The socket has closed, whichever side closed it. */
  onClose(): void;
}

/**
 * The connection on which a request has arrived.
 *
 * @category Transports
 */
export interface HttpConnection {
  /** The `host:port` of the client, or of the proxy in front of the node. */
  readonly remoteAddress: string;
  /**
   * Accepts a WebSocket; absent if the request does not ask for one.
   *
   * @returns The response that the handler has to return.
   */
  readonly acceptWebSocket?: (onOpen: (socket: AcceptedSocket) => SocketEvents) => Response;
}

/**
 * An application on the port of a node. Its bodies are streamed and its connections kept alive.
 *
 * @category Transports
 */
export interface HttpApplication {
  /** Whether a path belongs to the application and not to the node. */
  serves(path: string): boolean;
  /** Answers a request. Its signal aborts if the client leaves before the response has ended. */
  fetch(request: Request, connection: HttpConnection): Response | Promise<Response>;
  /** `fetch` or the body of its response has failed. The client is not told why. */
  onError(error: unknown): void;
  /** Open connections. One more closes the oldest connection of the address that has the most. */
  readonly maxConnections: number;
  /** Milliseconds to wait for the next request of a connection, or for the next bytes of a body. */
  readonly idleTimeoutMs: number;
}
