import assert from "node:assert/strict";
import { mkdir, writeFile } from "node:fs/promises";
import { pathToFileURL } from "node:url";
import { MessageChannel, Worker } from "node:worker_threads";
import { startUrl } from "../../../../transports/threads/start_url.ts";
import { eventually, runtime, test } from "../../../harness.ts";
import { temporaryFolder } from "../../../tools/temporary_folder.ts";

/** An entry module that begins to listen late, and echoes what comes on either port. */
const SLOW_ENTRY = `import { parentPort, workerData } from "node:worker_threads";
await new Promise((resolve) => setTimeout(resolve, 200));
parentPort?.on("message", (message) => parentPort?.postMessage(message));
workerData.on("message", (message) => parentPort?.postMessage(message));`;

test("a thread of a compiled package starts from its file", () => {
  for (
    const entry of [
      "file:///my%20app/transports/threads/worker_entry.js",
      "file:///app/node_modules/@pulsing/core/dist/pulsing_worker_entry.js",
    ]
  ) {
    assert.equal(startUrl(entry).href, entry);
  }
});

test("a thread starts from a TypeScript file, except on Deno, which would type-check it", () => {
  const url = startUrl(pathToFileURL("/my app/transports/threads/worker_entry.ts").href);
  assert.equal(url.protocol, runtime === "deno" ? "data:" : "file:");
});

test("a thread of a package from a registry starts from a module that imports its file", async () => {
  const entry = "https://jsr.io/@pulsing/core/1.0.0%2B1/transports/threads/worker_entry.ts";
  const url = startUrl(entry);
  assert.equal(url.protocol, "data:");
  assert.ok((await (await fetch(url)).text()).includes(`"${entry}"`));
});

if (runtime === "deno") {
  test("a thread that loads slowly greets when it listens, and its port loses nothing", async () => {
    await using folder = await temporaryFolder();
    await mkdir(`${folder.path}/my app/threads`, { recursive: true });
    const entry = pathToFileURL(`${folder.path}/my app/threads/worker_entry.ts`);
    await writeFile(entry, SLOW_ENTRY);
    const { port1, port2 } = new MessageChannel();
    const worker = new Worker(startUrl(entry.href, "hello"), {
      workerData: port2,
      transferList: [port2],
    });
    const echoed: unknown[] = [];
    worker.on("message", (message) => echoed.push(message));
    try {
      port1.postMessage("on the port");
      await eventually(() => echoed.includes("hello"));
      worker.postMessage("after the greeting");
      await eventually(() => echoed.length === 3);
      assert.deepEqual(echoed.toSorted(), ["after the greeting", "hello", "on the port"]);
    } finally {
      port1.close();
      await worker.terminate();
    }
  });
}

test("a thread does not start from a bundle, and the error says what to do", () => {
  for (const entry of ["file:///app/out.js", undefined]) {
    assert.throws(() => startUrl(entry), /mark "@pulsing\/core" as external/);
  }
});

test("the error in an executable of Bun does not advise an external package", () => {
  for (const entry of ["file:///$bunfs/root/app", "file:///B:/~BUN/root/app.exe"]) {
    assert.throws(() => startUrl(entry), /^(?!.*external).*bun build --compile/);
  }
});
