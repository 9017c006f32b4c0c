/** A server that comes back with older files, while the nodes keep running. */

import assert from "node:assert/strict";
import { cp, rm } from "node:fs/promises";
import { type LogEntry, loggerOf } from "../../lib/base/platform/logger.ts";
import * as pul from "../../mod.ts";
import { eventually, skip, test } from "../harness.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";
import { NatsProcess, whyNoNats } from "./nats_server.ts";

const NAME = "nats: after a restore, lost jobs can be put again and readers skip nothing";
const PATIENT = { timeoutMs: 120_000 };

if (whyNoNats !== undefined) skip(NAME, whyNoNats);
else {
  test(NAME, async () => {
    await using server = await NatsProcess.start();
    await using backup = await temporaryFolder();
    const logged: LogEntry[] = [];
    await using system = await pul.actorSystem({
      storage: "memory",
      logger: loggerOf((entry) => logged.push(entry)),
    });
    const storage = { backend: "nats", backendOptions: { servers: server.address } };
    const writer = await system.queue.write("mails", { ...storage, numBuckets: 1 });
    const reader = await system.queue.read("mails");
    const put = async (...ids: string[]) => {
      for (const id of ids) await writer.put({ id }, { jobId: id, ...PATIENT });
    };
    const read = async () => (await reader.get()).map(({ id }) => id);
    const files = `${server.path}/jetstream`;

    await put("kept");
    await server.signal("SIGKILL");
    await cp(files, backup.path, { recursive: true });
    await server.restart();
    await put("lost-1", "lost-2");
    assert.deepEqual(await read(), ["kept", "lost-1", "lost-2"]);
    await server.signal("SIGKILL");
    await rm(files, { recursive: true });
    await cp(backup.path, files, { recursive: true });
    await server.restart();

    await put("kept", "lost-2", "new-1", "new-2");
    assert.deepEqual(await read(), ["lost-2", "new-1", "new-2"]);
    await eventually(() => logged.some(({ message }) => message.includes("lost confirmed writes")));
    await assert.rejects(
      system.queue.write("mails", {
        ...storage,
        backendOptions: { servers: server.address, prefix: "b" },
      }),
      /prefix "b".*prefix "pulsing"/,
    );
  }, { needs: ["POSIX signals"] });
}
