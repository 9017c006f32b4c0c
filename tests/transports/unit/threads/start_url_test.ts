import assert from "node:assert/strict";
import { startUrl } from "../../../../transports/threads/start_url.ts";
import { test } from "../../../harness.ts";

test("a thread starts from its file, compiled or not", () => {
  for (const extension of ["ts", "js"]) {
    const entry = `file:///my%20app/transports/threads/worker_entry.${extension}`;
    assert.equal(startUrl(entry).href, entry);
  }
  const bundle = "file:///app/node_modules/@pulsing/core/dist/pulsing_worker_entry.js";
  assert.equal(startUrl(bundle).href, bundle);
});

test("a thread of a package from a registry starts from a module that imports its file", async () => {
  const entry = "https://jsr.io/@pulsing/core/1.0.0%2B1/transports/threads/worker_entry.ts";
  const url = startUrl(entry);
  assert.equal(url.protocol, "data:");
  assert.equal(await (await fetch(url)).text(), `import "${entry}";`);
});

test("a thread does not start from a bundle, and the error says what to do", () => {
  for (const entry of ["file:///app/out.js", "file:///$bunfs/root/app", undefined]) {
    assert.throws(() => startUrl(entry), /mark "@pulsing\/core" as external/);
  }
});
