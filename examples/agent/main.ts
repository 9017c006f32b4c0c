/** Starts one node of the agent, with the page, the chat and MCP on its port. */

import process from "node:process";
import * as pul from "@pulsing/core";
import { bundlePage } from "./bundle.ts";
import { startEmbedder } from "./embeddings.ts";
import { serveMcp } from "./mcp.ts";
import { Agent, identify } from "./server.ts";
import { flags } from "./settings.ts";
import { embedDocuments } from "./tools.ts";

const files = await bundlePage();

function serve(request: Request) {
  const { pathname } = new URL(request.url);
  const file = files.get(pathname);
  if (file) return new Response(file.text, { headers: { "content-type": file.type } });
  if (pathname === "/mcp") return serveMcp(request);
  return Agent.fetch(request, { user: identify(request) });
}

const { addr } = await pul.init({
  addr: `127.0.0.1:${flags.port}`,
  seeds: flags.join,
  storage: process.env.PULSING_STORAGE || "sqlite:agent_storage",
  http: serve,
  shutdownOnSignal: true,
});
await startEmbedder();
await embedDocuments();
console.log(`Chat: http://${addr}/`);
console.log(`MCP:  http://${addr}/mcp`);
if (!flags["model-url"]) console.log("A script answers. Pass --model-url for a real model.");
