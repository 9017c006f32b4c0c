/**
 * The same tools for clients of the Model Context Protocol. It has no sessions, so any node answers.
 */

import { McpServer } from "@modelcontextprotocol/sdk/server/mcp.js";
import { WebStandardStreamableHTTPServerTransport } from "@modelcontextprotocol/sdk/server/webStandardStreamableHttp.js";
import type { Tool } from "ai";
import type { ZodObject } from "zod";
import { identify } from "./server.ts";
import { toolsOf } from "./tools.ts";

export async function serveMcp(request: Request): Promise<Response> {
  const user = identify(request);
  if (user === undefined) return new Response("Send a bearer token", { status: 401 });
  if (request.method !== "POST") return new Response(null, { status: 405 });
  const server = new McpServer({ name: "agent", version: "1.0.0" });
  for (const [name, tool] of Object.entries<Tool>(toolsOf(user))) {
    const description = String(tool.description);
    const inputSchema = tool.inputSchema as ZodObject; // as tools.ts declares it
    // With MCP, it is the client that asks its user.
    const annotations = { destructiveHint: tool.needsApproval === true };
    server.registerTool(name, { description, inputSchema, annotations }, async (input: unknown) => {
      const output = await tool.execute?.(input, { toolCallId: name, messages: [], context: {} });
      return { content: [{ type: "text", text: JSON.stringify(output) }] };
    });
  }
  const transport = new WebStandardStreamableHTTPServerTransport({ enableJsonResponse: true });
  await server.connect(transport);
  return await transport.handleRequest(request);
}
