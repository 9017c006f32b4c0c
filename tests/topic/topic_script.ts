/** A node with an actor that reads a topic when it is told to, and tells what it has heard. */

import { joinTestCluster } from "../../lib/testing/mod.ts";
import * as pul from "../../mod.ts";

/** What a test asks a node. */
export class Ear {
  readonly #heard: unknown[] = [];

  async listen(topic: string): Promise<void> {
    const { system, nodeId } = pul.context();
    const reader = await system.topic.read(topic, { readerId: `reader of ${nodeId}` });
    reader.onMessage((message) => void this.#heard.push(message));
    await reader.start();
  }

  heard(): readonly unknown[] {
    return this.#heard;
  }
}

if (import.meta.main) {
  const system = await joinTestCluster({ gossip: "local" });
  await system.spawnClass(Ear, { name: "ear" });
}
