/** The first of three services that import each other only as types. */

// deno-lint-ignore-file no-console -- the test reads the lines

import * as pul from "../../../mod.ts";
import type { Writer } from "./writer.ts";

class EditorService {
  style(): string {
    return "short";
  }

  async article(topic: string): Promise<string> {
    const writer = await pul.resolve<typeof Writer>("writer", { timeoutMs: 60_000 });
    let text = "";
    for await (const word of writer.write(topic)) text += word;
    return text;
  }
}

export const Editor: pul.RemoteClass<typeof EditorService> = pul.remote(EditorService);

const system = await pul.init();
await Editor.spawn({ name: "editor" });
console.log(system.addr);
