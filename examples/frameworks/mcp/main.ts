/** Serves the methods of an actor as tools of the Model Context Protocol. */

import * as mcp from "@modelcontextprotocol/server";
import * as pul from "@pulsing/core";
import { z } from "zod";
import { addr, storage } from "../settings.ts";

/** Its calls run one at a time, so two agents never get the same task. */
class Board {
  state = { tasks: [] as { title: string; owner?: string }[] };

  add(title: string) {
    return this.state.tasks.push({ title });
  }
  claim(owner: string) {
    const task = this.state.tasks.find((task) => task.owner === undefined);
    if (task === undefined) throw new pul.PulsingBusinessError("empty", "No task is open");
    task.owner = owner;
    return task;
  }
  list() {
    return this.state.tasks;
  }
}
const Boards = pul.entity(Board, { name: "Board" });

// Each request gets a server of its own. All state is in the actor, so any node can answer.
const handler = mcp.createMcpHandler(() => {
  const board = Boards.at("team");
  const server = new mcp.McpServer({ name: "board", version: "1.0.0" });
  server.registerTool("add", {
    description: "Adds a task, and returns its number",
    inputSchema: z.object({ title: z.string() }),
  }, async ({ title }) => asResult(await board.add(title)));
  server.registerTool("claim", {
    description: "Gives the oldest open task to an owner",
    inputSchema: z.object({ owner: z.string() }),
  }, async ({ owner }) => asResult(await board.claim(owner)));
  server.registerTool("list", {
    description: "Lists all tasks with their owners",
    annotations: { readOnlyHint: true },
  }, async () => asResult(await board.list()));
  return server;
});

const system = await pul.init({ addr, storage, http: serve });
console.log(`Listening on ${system.addr}`);

/** The two checks keep web pages from calling a server on their visitor's machine. */
function serve(request: Request): Response | Promise<Response> {
  return mcp.hostHeaderValidationResponse(request, mcp.localhostAllowedHostnames()) ??
    mcp.originValidationResponse(request, mcp.localhostAllowedOrigins()) ??
    handler.fetch(request);
}

function asResult(value: unknown): mcp.CallToolResult {
  return { content: [{ type: "text", text: JSON.stringify(value) }] };
}
