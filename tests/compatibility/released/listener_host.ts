/** A node with one actor that answers with all it has heard. Today and the releases run this file. */

import type { ActorSystem } from "../../../mod.ts";
import { startSystem } from "./package.ts";

export async function start(): Promise<{ system: ActorSystem }> {
  const system = await startSystem();
  const heard: unknown[] = [];
  const receive = (message: unknown) => {
    heard.push(message);
    return heard;
  };
  await system.spawn({ receive }, { name: "listener" });
  return { system };
}
