/** A node that reads the streams of entities, and hosts none. The releases run this file. */

import type { ActorSystem } from "../../../mod.ts";
import { pul, startSystem } from "./package.ts";

export async function start(): Promise<{
  system: ActorSystem;
  open(): Promise<unknown>;
  end(): Promise<unknown>;
}> {
  const system = await startSystem();
  let stream: AsyncIterator<unknown>;
  return {
    system,
    async open() {
      stream = await pul.entity("Room").at("ann", { system }).presence() as AsyncIterator<unknown>;
      return (await stream.next()).value;
    },
    end: () => stream.next().catch(({ kind, retryable }) => ({ kind, retryable })),
  };
}
