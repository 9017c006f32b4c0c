/**
 * Implements `Connection`, the byte stream under a link between nodes, on a socket of `node:net` or
 * `node:tls`.
 *
 * @module
 */

import type { Duplex } from "node:stream";
import type { Trust } from "../../lib/base/contracts/tls_credentials.ts";
import { freeBytes } from "../../lib/base/platform/byte_allocation.ts";
import type { Connection, ConnectionHandler } from "../../lib/base/contracts/transport.ts";

/** How many bytes may be in the send buffer before a writer should wait. */
const HIGH_WATER_BYTES = 1_048_576;

/** How long a closed connection waits until the other side has read everything and closes too. */
const LINGER_MS = 1_000;

/** What is known about the other end of a socket. */
export interface SocketEnd {
  /** The address for log lines. */
  readonly remoteAddress: string;
  /** How far its certificate is trusted; absent when the socket is not encrypted. */
  readonly trust?: Trust | undefined;
}

/** Sends and receives bytes on a socket without a copy. */
export class SocketConnection implements Connection {
  readonly remoteAddress: string;
  readonly trust: Trust | undefined;
  readonly #socket: Duplex;
  #handler: ConnectionHandler | undefined = undefined;
  #isPaused = false;
  #isClosed = false;
  #isFull = false;
  #highWaterBytes = HIGH_WATER_BYTES;
  readonly #onSent = (): void => this.#checkRoom();
  #error: Error | undefined = undefined;

  /** @param socket A connected socket, with or without TLS, that has no listener for data. */
  constructor(socket: Duplex, { remoteAddress, trust }: SocketEnd) {
    this.#socket = socket;
    this.remoteAddress = remoteAddress;
    this.trust = trust;
    // Without a listener, an error would end the process. The "close" that follows reports it.
    socket.on("error", (error) => this.#error = error);
  }

  get bufferedBytes(): number {
    return this.#socket.writableLength;
  }

  start(handler: ConnectionHandler, highWaterBytes: number = HIGH_WATER_BYTES): void {
    const socket = this.#socket;
    this.#handler = handler;
    this.#highWaterBytes = highWaterBytes;
    socket.on("data", (bytes: Uint8Array) => {
      if (!this.#isClosed) handler.onBytes(bytes);
    });
    socket.on("end", () => this.close());
    socket.on("close", () => {
      this.#isClosed = true;
      handler.onClose(this.#error);
    });
    if (!this.#isPaused) socket.resume();
  }

  write(bytes: Uint8Array, onTaken?: () => void): boolean {
    if (this.#isClosed || this.#socket.destroyed) return true;
    const socket = this.#socket;
    this.#isFull = socket.writableLength + bytes.length >= this.#highWaterBytes;
    if (onTaken !== undefined) this.#writeReusable(bytes, onTaken);
    else if (this.#isFull) socket.write(bytes, this.#onSent);
    else socket.write(bytes);
    return !this.#isFull;
  }

  release(piece: Uint8Array): void {
    freeBytes(piece);
  }

  pause(): void {
    this.#isPaused = true;
    this.#socket.pause();
  }

  resume(): void {
    this.#isPaused = false;
    this.#socket.resume();
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    const socket = this.#socket;
    let linger: ReturnType<typeof setTimeout> | undefined;
    socket.once("close", () => clearTimeout(linger));
    socket.end(() => {
      if (!socket.destroyed) linger = setTimeout(() => socket.destroy(), LINGER_MS);
    });
    // If the socket has unread bytes, the operating system sends a reset instead of a close, and
    // what was just written can be lost (seen with 8 MB on both runtimes). So the rest is read and
    // dropped.
    socket.resume();
  }

  abort(): void {
    this.#isClosed = true;
    this.#socket.destroy();
  }

  /**
   * Writes bytes and calls back when the array may be reused, in most cases before this returns.
   */
  #writeReusable(bytes: Uint8Array, onTaken: () => void): void {
    let isTaken = false;
    this.#socket.write(bytes, (error) => {
      if (!error && !isTaken) onTaken();
      this.#checkRoom();
    });
    if (this.#socket.writableLength > 0) return;
    isTaken = true;
    onTaken();
  }

  #checkRoom(): void {
    if (!this.#isFull || this.#socket.writableLength >= this.#highWaterBytes) return;
    this.#isFull = false;
    this.#handler?.onDrain();
  }
}
