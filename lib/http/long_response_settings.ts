/** What a slow or streamed response needs of servers and proxies. */

import { propertiesOf } from "../base/properties.ts";

/** Tells proxies neither to keep nor to hold back a streamed response. */
export const STREAM_HEADERS: Readonly<Record<string, string>> = {
  "cache-control": "no-store, no-transform",
  "x-accel-buffering": "no",
};

/** Keeps `Bun.serve` from ending a request that is quiet for 10 s. The app has its own limits. */
export function keepOpen(request: Request, env: unknown): void {
  const { requestIP, timeout } = propertiesOf(env);
  if (requestIP !== undefined && typeof timeout === "function") timeout.call(env, request, 0);
}
