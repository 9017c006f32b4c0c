/**
 * A node with an OpenAI router, which can also serve a model. Today and the releases run this same file.
 *
 * @module
 */

import type * as routers from "../../../lib/openai/mod.ts";
import type { ActorSystem } from "../../../mod.ts";
import { entry, pul, startSystem } from "./package.ts";

const { messageText, openai } = await entry<typeof routers>("openai");

/** What tests let the node do. */
export interface RouterHost {
  readonly system: ActorSystem;
  /** Adds an instance of the model "parrot". */
  serve(): Promise<void>;
}

class Parrot {
  async *chat({ messages, tools }: routers.ChatRequest) {
    const text = messages.map(messageText).join();
    if (text === "refuse") throw new pul.PulsingBusinessError(400, "too long");
    yield "You said: ";
    yield { content: text };
    if (tools) yield { tool_calls: [{ function: { name: "look", arguments: '{"at":1}' } }] };
    yield { usage: { prompt_tokens: 3, completion_tokens: 4 } };
  }
  embed(texts: string[]): Float32Array[] {
    return texts.map((text) => Float32Array.of(text.length, 0.5));
  }
}

/** What `startNode` calls. */
export async function start(seeds: string[]): Promise<RouterHost> {
  const app = openai({ models: { parrot: "services/parrot" } });
  const system = await startSystem({ seeds, http: app.fetch });
  return {
    system,
    async serve() {
      await system.spawnClass(Parrot, { name: "services/parrot" });
    },
  };
}
