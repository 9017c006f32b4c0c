/**
 * The same tools for clients of the Model Context Protocol. It has no sessions, so any node answers.
 */

import { McpServer } from "@modelcontextprotocol/sdk/server/mcp.js";
import { WebStandardStreamableHTTPServerTransport } from "@modelcontextprotocol/sdk/server/webStandardStreamableHttp.js";
import { identify } from "./server.ts";
import { tools } from "./tools.ts";

export async function serveMcp(request: Request): Promise<Response> {
  const user = identify(request);
  if (user === undefined) return new Response("Send a bearer token", { status: 401 });
  if (request.method !== "POST") return new Response(null, { status: 405 });
  const server = new McpServer({ name: "agent", version: "1.0.0" });
  for (
    const [name, { description, inputSchema, asksFirst = false, run }] of Object.entries(tools)
  ) {
    // With MCP, it is the client that asks its user.
    const annotations = { destructiveHint: asksFirst };
    server.registerTool(name, { description, inputSchema, annotations }, async (input: unknown) => {
      const output = await run(input, { user, callId: crypto.randomUUID() });
      return { content: [{ type: "text", text: JSON.stringify(output) }] };
    });
  }
  const transport = new WebStandardStreamableHTTPServerTransport({ enableJsonResponse: true });
  await server.connect(transport);
  return await transport.handleRequest(request);
}
