/**
 * The HTTP requests that a node answers on its port.
 *
 * @module
 */

import type { NodeId } from "../../address.ts";
import type { HttpApplication } from "../../http_handler.ts";
import type { ActorSystem } from "../actor_system.ts";
import type { HttpHandler } from "../options/init_options.ts";
import type { SystemOptions } from "../options/system_options.ts";

const NODE_PATHS: ReadonlySet<string> = new Set(["/health", "/ready", "/metrics", "/pulsing"]);

/** Whether a node wants new work. */
export type Readiness =
  /** It looks for the other nodes. */
  | "joining"
  /** It has joined them, or needs nobody. */
  | "ready"
  /** It only finishes what it is doing. */
  | "shutting down";

/** What a node tells about itself over HTTP. */
export interface NodeState {
  readonly nodeId: NodeId;
  readonly addr: string | undefined;
  /** The number of its actors. */
  readonly actors: number;
  /** How many members it sees as alive, itself included. */
  readonly members: number;
  readonly readiness: Readiness;
}

/** Serves the option `http` on all paths that the node does not keep for itself. */
export function applicationOf(
  http: HttpHandler,
  system: ActorSystem,
  { limits, logger }: SystemOptions,
): HttpApplication {
  return {
    serves: (path) => !NODE_PATHS.has(path),
    fetch: (request, connection) => http(request, { system, ...connection }),
    onError: (error) => logger.error("the HTTP handler failed", { error }),
    maxConnections: limits.maxHttpConnections,
    idleTimeoutMs: limits.httpIdleTimeoutMs,
  };
}

/**
 * Answers `GET /health` and `GET /ready`, and any other path with 404.
 *
 * `/health` is 200 as long as the node runs, and `/ready` is 503 while it wants no new work.
 */
export function answerHttp(request: Request, { readiness, ...state }: NodeState): Response {
  const { pathname } = new URL(request.url);
  const isHealth = pathname === "/health";
  if (!isHealth && pathname !== "/ready") {
    return Response.json({ error: "not found" }, { status: 404 });
  }
  if (request.method !== "GET" && request.method !== "HEAD") {
    return Response.json({ error: "method not allowed" }, {
      status: 405,
      headers: { allow: "GET" },
    });
  }
  if (isHealth) return Response.json({ status: "ok", ...state });
  return Response.json({ status: readiness, ...state }, {
    status: readiness === "ready" ? 200 : 503,
  });
}
