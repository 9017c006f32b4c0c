/** The second of three services that import each other only as types. */

// deno-lint-ignore-file no-console -- the test reads the lines

import * as pul from "../../../mod.ts";
import type { Critic } from "./critic.ts";

class WriterService {
  async *write(topic: string): AsyncGenerator<string> {
    const critic = await pul.resolve<typeof Critic>("critic", { timeoutMs: 60_000 });
    yield await critic.review(topic);
    yield ` by ${pul.getSystem().addr}`;
  }
}

export const Writer: pul.RemoteClass<typeof WriterService> = pul.remote(WriterService);

const system = await pul.init();
await Writer.spawn({ name: "writer" });
console.log(system.addr);
