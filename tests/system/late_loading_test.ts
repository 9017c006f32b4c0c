/** What is loaded in a call, for the first time in a process, leaves nothing of the call behind. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import * as pul from "../../mod.ts";
import { test } from "../harness.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";

/** Loads what its calls need. */
class Opener {
  async queue(name: string, options?: pul.QueueWriteOptions): Promise<void> {
    await using _writer = await pul.context().system.queue.write(name, options);
  }
  async topic(): Promise<void> {
    await using _writer = await pul.context().system.topic.write("news");
  }
  async guardedNode(): Promise<void> {
    const passphrase = "correct horse battery staple";
    await using _system = await pul.actorSystem({
      storage: "memory",
      addr: "127.0.0.1:0",
      passphrase,
    });
  }
}

/** The path of the actor that the running code belongs to, if any. */
function whose(): string {
  try {
    return pul.context().path ?? "an actor without a name";
  } catch {
    return "nobody";
  }
}

test("code of sockets is not taken for the call in which something was loaded", async () => {
  await using folder = await temporaryFolder();
  await using system = await pul.actorSystem({ storage: "memory" });
  const opener = await system.spawnClass(Opener, { name: "opener" });
  const server = createServer((socket) => socket.on("data", () => socket.write(whose())));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const client: Socket = connect((server.address() as AddressInfo).port, "127.0.0.1");
  const ask = async (): Promise<string> => {
    client.write("?");
    const [answer] = await once(client, "data");
    return String(answer);
  };
  assert.equal(await ask(), "nobody");

  const steps: Readonly<Record<string, () => Promise<void>>> = {
    "a queue": () => opener.queue("orders"),
    "a queue in sqlite": () =>
      opener.queue("files", { backend: "sqlite", storagePath: folder.path }),
    "a topic": () => opener.topic(),
    "TLS": () => opener.guardedNode(),
  };
  for (const [what, load] of Object.entries(steps)) {
    await load();
    assert.equal(await ask(), "nobody", `after loading ${what}`);
  }
  client.destroy();
  server.close();
});
