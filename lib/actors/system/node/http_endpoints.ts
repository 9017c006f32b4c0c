/**
 * The HTTP endpoints on a node's port: `/health`, `/ready` and `/metrics`. `/pulsing` is kept for
 * links over WebSocket. Other paths go to the user's handler of the option `http`, if there is one.
 *
 * `/health` and `/ready` are open to everybody. `/metrics` needs the bearer token if one is set,
 * and a node with a passphrase but no token refuses it. `cluster_network.ts` installs the handlers.
 *
 * @module
 */

import type { NodeId } from "../../../base/address.ts";
import type { HttpApplication } from "../../../base/contracts/http_handler.ts";
import type { SystemOptions } from "../options/system_options.ts";
import { inRoom } from "../../../base/platform/logger.ts";

const NODE_PATHS: ReadonlySet<string> = new Set(["/health", "/ready", "/metrics", "/pulsing"]);

/** Whether a node wants new work. */
export type Readiness =
  /** The node is looking for the other nodes. */
  | "joining"
  /** The node has never reached the storage of one of its entities or workflows. */
  | "opening storage"
  /** The node has joined the other nodes, or runs alone. */
  | "ready"
  /** The node is shutting down, and only finishes running work. */
  | "shutting down";

/** What a node reports about itself over HTTP. */
export interface NodeState {
  readonly nodeId: NodeId;
  readonly addr: string | undefined;
  /** The number of its actors. */
  readonly actors: number;
  /** How many members it sees as alive, itself included. */
  readonly members: number;
  readonly readiness: Readiness;
}

/** The metrics of a node, and who may read them. */
export interface MetricsEndpoint {
  readonly token: string | undefined;
  /** Whether the metrics are refused to everyone if no token is set. */
  readonly isPrivate: boolean;
  scrape(): Promise<string>;
}

/** Serves the option `http` on all paths that the node does not keep for itself. */
export function applicationOf(
  http: NonNullable<SystemOptions["http"]>,
  system: unknown,
  { limits, logger }: SystemOptions,
): HttpApplication {
  return {
    serves: (path) => !NODE_PATHS.has(path),
    fetch: (request, connection) => http(request, { system, ...connection }),
    onError: (error) => inRoom(logger, "http").error("the HTTP handler failed", { error }),
    maxConnections: limits.maxHttpConnections,
    idleTimeoutMs: limits.httpIdleTimeoutMs,
  };
}

/**
 * Answers `GET /health`, `/ready` and `/metrics`, and any other path with 404.
 *
 * `/health` is 200 as long as the node runs, and `/ready` is 503 while it wants no new work.
 */
export function answerHttp(
  request: Request,
  { readiness, ...state }: NodeState,
  metrics: MetricsEndpoint,
): Response | Promise<Response> {
  const { pathname } = new URL(request.url);
  const isHealth = pathname === "/health";
  if (!isHealth && pathname !== "/ready" && pathname !== "/metrics") {
    return Response.json({ error: "not found" }, { status: 404 });
  }
  if (request.method !== "GET" && request.method !== "HEAD") {
    const headers = { allow: "GET, HEAD" };
    return Response.json({ error: "method not allowed" }, { status: 405, headers });
  }
  if (pathname === "/metrics") return answerScrape(request, metrics);
  if (isHealth) return Response.json({ status: "ok", ...state });
  return Response.json({ status: readiness, ...state }, {
    status: readiness === "ready" ? 200 : 503,
  });
}

async function answerScrape(
  request: Request,
  { token, isPrivate, scrape }: MetricsEndpoint,
): Promise<Response> {
  if (token === undefined && isPrivate) {
    const error = 'a node with a passphrase needs "metricsToken" or PULSING_METRICS_TOKEN';
    return Response.json({ error }, { status: 403 });
  }
  const [, shown = ""] = /^Bearer +(\S+)$/i.exec(request.headers.get("authorization") ?? "") ?? [];
  if (token !== undefined && !isToken(shown, token)) {
    const headers = { "www-authenticate": "Bearer" };
    return Response.json({ error: "wrong or missing bearer token" }, { status: 401, headers });
  }
  const headers = { "content-type": "text/plain; version=0.0.4; charset=utf-8" };
  return new Response(await scrape(), { headers });
}

/** Compares tokens in constant time. */
function isToken(shown: string, token: string): boolean {
  let difference = shown.length ^ token.length;
  for (let at = 0; at < shown.length; at++) {
    difference |= shown.charCodeAt(at) ^ token.charCodeAt(at % token.length);
  }
  return difference === 0;
}
