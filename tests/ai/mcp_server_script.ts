/** An MCP server on stdio with one tool. It appends its pid and each input to the file it is given. */

import { appendFileSync } from "node:fs";
import process from "node:process";
import { createInterface } from "node:readline";

const log = process.argv[2]!;
const inputSchema = { type: "object", properties: { text: { type: "string" } } };
const serverInfo = { name: "shouter", version: "1.0.0" };

appendFileSync(log, `${process.pid}\n`);
for await (const line of createInterface({ input: process.stdin })) {
  const { id, method, params } = JSON.parse(line);
  if (method === "initialize") {
    const { protocolVersion } = params;
    send({ id, result: { protocolVersion, serverInfo, capabilities: { tools: {} } } });
  } else if (method === "tools/list") {
    send({ id, result: { tools: [{ name: "shout", inputSchema }] } });
  } else if (method === "tools/call") {
    const { text } = params.arguments;
    appendFileSync(log, `${text}\n`);
    const content = [{ type: "text", text: text.toUpperCase() }];
    if (text !== "hang") send({ id, result: { content } });
  } else if (id !== undefined) {
    send({ id, error: { code: -32601, message: "Method not found" } });
  }
}

function send(message: object): void {
  process.stdout.write(`${JSON.stringify({ jsonrpc: "2.0", ...message })}\n`);
}
