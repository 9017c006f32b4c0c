/** The third of three services that import each other only as types. */

// deno-lint-ignore-file no-console -- the test reads the lines

import * as pul from "../../../mod.ts";
import type { Editor } from "./editor.ts";

class CriticService {
  async review(topic: string): Promise<string> {
    const editor = await pul.resolve<typeof Editor>("editor", { timeoutMs: 60_000 });
    return `${await editor.style()} ${topic}`;
  }
}

export const Critic: pul.RemoteClass<typeof CriticService> = pul.remote(CriticService);

const system = await pul.init();
await Critic.spawn({ name: "critic" });
console.log(system.addr);
