/** Open feeds at a SIGTERM, in a real process with a real server. */

import assert from "node:assert/strict";
import { ChildProcess, runtimeCommand } from "../../../lib/testing/processes/child_process.ts";
import { runtime, test } from "../../harness.ts";

const ENDS = { app: "with code 0", system: "with code 143", nobody: "with code 143" };

for (const [handler, end] of Object.entries(ENDS)) {
  test(`an open feed does not hold up a process whose SIGTERM is handled by: ${handler}`, async () => {
    const port = Promise.withResolvers<string>();
    await using child = new ChildProcess({
      command: await runtimeCommand(runtime),
      script: new URL("server_script.ts", import.meta.url),
      args: ["memory", handler],
      onLine: (line, stream) => stream === "stdout" && port.resolve(line),
    });
    const feed = await fetch(`http://127.0.0.1:${await port.promise}/api/chat/1/changes`);
    const text = feed.text().catch(() => "");
    child.signal("SIGTERM");
    assert.equal(await child.ended, end);
    await text;
  });
}
