/** A node whose model answers with the checksum of its prompt. It prints its address. */

import { crc32 } from "node:zlib";
import { type ChatRequest, messageText, openai } from "../../../lib/openai/mod.ts";
import * as pul from "../../../mod.ts";

class Checksum {
  *chat({ messages }: ChatRequest): Generator<string> {
    yield String(crc32(messages.map(messageText).join("")));
  }
}

const app = openai({ models: { checksum: "checksum" } });
const system = await pul.actorSystem({ addr: "127.0.0.1:0", http: app.fetch });
await system.spawnClass(Checksum, { name: "checksum" });
// deno-lint-ignore no-console -- for the process that has started this one
console.log(system.addr);
