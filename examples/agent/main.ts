/** Starts one node of the agent, with the page, the gateway and MCP on its port. */

import { readFileSync } from "node:fs";
import process from "node:process";
import * as pul from "@pulsing/core";
import { bundlePage } from "./bundle.ts";
import { startEmbedder } from "./embeddings.ts";
import { serveMcp } from "./mcp.ts";
import { app } from "./server.ts";
import { flags } from "./settings.ts";
import { embedDocuments } from "./tools.ts";

const page = readFileSync(new URL("index.html", import.meta.url), "utf8");
const script = await bundlePage();

app.get("/", (context) => context.html(page));
app.get(
  "/page.js",
  (context) => context.body(script, 200, { "content-type": "text/javascript" }),
);
app.all("/mcp", (context) => serveMcp(context.req.raw));

const { addr } = await pul.init({
  addr: `127.0.0.1:${flags.port}`,
  seeds: flags.join,
  storage: process.env.PULSING_STORAGE || "sqlite:agent_storage",
  http: app.fetch,
  shutdownOnSignal: true,
});
await startEmbedder();
await embedDocuments();
console.log(`Chat: http://${addr}/`);
console.log(`MCP:  http://${addr}/mcp`);
if (!flags["model-url"]) console.log("A script answers. Pass --model-url for a real model.");
