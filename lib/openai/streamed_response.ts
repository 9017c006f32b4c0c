/**
 * Makes the HTTP response for a streamed answer of the OpenAI API: server-sent events, at the pace
 * of the client.
 *
 * @module
 */

import { endsWithin } from "../base/platform/clock.ts";
import { EventStream } from "./event_stream.ts";
import type { ServedRequest } from "./served_request.ts";

/**
 * Makes the response.
 *
 * The headers wait for the first piece, so that a failure gets a proper status. After
 * `keepAliveAfterMs` they leave without it, since proxies end a request that stays silent.
 *
 * @param beginning Resolves with the first piece.
 * @param pump Awaits `beginning`, writes all events and ends the request. It must not reject.
 */
export async function streamedResponse(
  served: ServedRequest,
  beginning: Promise<unknown>,
  pump: (stream: EventStream) => Promise<void>,
): Promise<Response> {
  const settled = beginning.catch(() => {}); // both paths below await `beginning` itself
  const isQuick = await endsWithin(served.host.clock, settled, served.limits.keepAliveAfterMs);
  if (isQuick) await beginning;
  const stream = new EventStream(() => served.end("cancelled"));
  if (!isQuick) stream.keepAlive();
  keepAlive(stream, served);
  void pump(stream);
  return stream.response;
}

function keepAlive(stream: EventStream, { host, limits, routed }: ServedRequest): void {
  if (routed.ended.aborted) return;
  const onTime = () => {
    stream.keepAlive();
    timer = host.clock.setTimer(onTime, limits.keepAliveAfterMs);
  };
  let timer = host.clock.setTimer(onTime, limits.keepAliveAfterMs);
  routed.ended.addEventListener("abort", () => timer.cancel());
}
