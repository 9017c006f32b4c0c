/** The limits with which the HTTP gateway protects a node from its clients, and their defaults. */

import { BODY_LIMITS, type BodyLimits } from "../http/request_body.ts";

/** The bounds of a gateway, and its answer at each. Each can be `Infinity`. */
export interface GatewayLimits extends BodyLimits {
  /**
   * Bytes that one call may upload as streams. Then the call is aborted with 413.
   *
   * @default 1_073_741_824 (1 GiB)
   */
  readonly maxUploadBytes: number;
  /**
   * Milliseconds until a call is answered or its stream is open. Then it is aborted with 504.
   *
   * @default 60_000
   */
  readonly callTimeoutMs: number;
  /**
   * Unanswered calls of one client. One more gets 429.
   *
   * A cancelled call stops counting at once, even if its method keeps running. Cancelled calls that
   * are still in a schema or `allow` have a separate limit of this size.
   *
   * @default 256
   */
  readonly maxCalls: number;
  /**
   * Open streams of one client. Then a call of a method that is known to stream gets 429.
   *
   * @default 256
   */
  readonly maxStreams: number;
  /**
   * Connections that one client has opened with `connect`. One more gets 429.
   *
   * @default 64
   */
  readonly maxConnections: number;
  /**
   * Bytes that such a connection has not read. Then it is closed.
   *
   * @default 67_108_864 (64 MiB)
   */
  readonly maxUnsentBytes: number;
  /**
   * Milliseconds between pings. A connection that is silent for three of them is closed.
   *
   * @default 15_000
   */
  readonly heartbeatMs: number;
  /**
   * Milliseconds after which a connection needs a fresh token. Without a valid one it is closed.
   *
   * Its streams then fail with `"node-lost"`, whose `cause` is `"unauthenticated"`. For a plain
   * HTTP stream, `identify` gets the original request again.
   *
   * `allow` is then asked for each open stream. These checks are spread over a twentieth of this
   * time, and at most 3 s. A refusal or a failure ends only that stream.
   *
   * @default 60_000
   */
  readonly reidentifyMs: number;
  /**
   * Bytes of sent items that a resumable stream keeps; resuming before them gets 410.
   *
   * Without a client, its producer runs ahead by as many bytes and then pauses.
   *
   * @default 1_048_576 (1 MiB)
   */
  readonly resumeBytes: number;
  /**
   * Resumable streams of all clients. One more replaces a complete one, the same user's first, or
   * gets 429.
   *
   * @default 1_024
   */
  readonly maxResumableStreams: number;
}

/** The defaults of {@link GatewayLimits}. */
export const GATEWAY_LIMITS: GatewayLimits = {
  ...BODY_LIMITS,
  maxUploadBytes: 1_073_741_824,
  callTimeoutMs: 60_000,
  maxCalls: 256,
  maxStreams: 256,
  maxConnections: 64,
  maxUnsentBytes: 67_108_864,
  heartbeatMs: 15_000,
  reidentifyMs: 60_000,
  resumeBytes: 1_048_576,
  maxResumableStreams: 1_024,
};
