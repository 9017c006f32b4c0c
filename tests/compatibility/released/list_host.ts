/** A node with one entity that has a stored list. Today and the releases run this file. */

import type { ActorSystem } from "../../../mod.ts";
import { pul, startSystem } from "./package.ts";

class Chat {
  state = { title: "parcel" };
  messages = pul.storedList<string>();
  say(text: string) {
    this.messages.push(text);
  }
}

export async function start(): Promise<{ system: ActorSystem }> {
  const system = await startSystem();
  await pul.entity(Chat, { system }).at("ann").say("hi");
  return { system };
}
