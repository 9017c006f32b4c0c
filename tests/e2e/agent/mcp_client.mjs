// Calls the tools of the agent example with the official client, from the example's own packages.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";

const require = createRequire(new URL("../../../examples/agent/", import.meta.url));
const { Client } = require("@modelcontextprotocol/sdk/client/index.js");
const http = require("@modelcontextprotocol/sdk/client/streamableHttp.js");

const [url, user] = process.argv.slice(2);
const requestInit = { headers: { authorization: `Bearer ${user}` } };
const client = new Client({ name: "check", version: "1.0.0" });
await client.connect(new http.StreamableHTTPClientTransport(new URL(url), { requestInit }));
const call = async (name, input) =>
  JSON.parse((await client.callTool({ name, arguments: input })).content[0].text);

const { tools } = await client.listTools();
assert.deepEqual(tools.map(({ name }) => name), ["addDocument", "searchDocuments", "sendEmail"]);
for (const text of ["Tea needs hot water.", "The lighthouse is red."]) {
  await call("addDocument", { text });
}
let found = [];
for (let attempt = 0; found.length < 2 && attempt < 300; attempt++) {
  await sleep(100); // jobs embed them
  found = await call("searchDocuments", { query: "hot tea" });
}
assert.deepEqual(found, ["Tea needs hot water.", "The lighthouse is red."]);
assert.match(await call("sendEmail", { to: "dee", text: "hi" }), /was printed/);
await client.close();
