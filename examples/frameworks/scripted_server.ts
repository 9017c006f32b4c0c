/** Scripts in place of a bank, and of a model behind the OpenAI API. They need no key. */

interface Prompt {
  readonly messages: readonly { readonly role: string; readonly content: unknown }[];
  readonly tools?: readonly { readonly function: { readonly name: string } }[];
  readonly stream?: boolean;
}

interface Reply {
  readonly content?: string;
  readonly tool_calls?: readonly object[];
}

export async function scriptedServer(request: Request): Promise<Response> {
  const { pathname } = new URL(request.url);
  if (pathname === "/chat/completions") return model(await request.json());
  if (pathname !== "/refunds") return new Response("Not found", { status: 404 });
  const { order, dollars } = await request.json();
  if (order === "13") return new Response("The card of order 13 has expired", { status: 402 });
  return new Response(`Refunded $${dollars} for order ${order}.`);
}

function model(prompt: Prompt): Response {
  const reply = replyTo(prompt);
  const finish_reason = reply.tool_calls ? "tool_calls" : "stop";
  const id = crypto.randomUUID();
  if (!prompt.stream) {
    const message = { role: "assistant", ...reply };
    return Response.json({ id, choices: [{ index: 0, message, finish_reason }] });
  }
  const deltas = reply.content?.split(/(?= )/).map((content) => ({ content })) ?? [reply];
  const choices = [...deltas.map((delta) => ({ delta })), { delta: {}, finish_reason }];
  const chunks = choices.map((one) => JSON.stringify({ id, choices: [{ index: 0, ...one }] }));
  const events = [...chunks, "[DONE]"].map((chunk) => `data: ${chunk}\n\n`);
  return new Response(events.join(""), { headers: { "content-type": "text/event-stream" } });
}

/** Refunds each "$40 for order 7", or passes the message to an agent that can. */
function replyTo({ messages, tools = [] }: Prompt): Reply {
  const input = String(messages.find(({ role }) => role === "user")?.content);
  const afterCalls = messages.slice(messages.findLastIndex(({ role }) => role !== "tool") + 1);
  const results = afterCalls.map(({ content }) => String(content));
  const isHandoff = results.some((result) => result.startsWith('{"assistant"'));
  if (results.length > 0 && !isHandoff) return { content: results.join(" ") };

  const refunds = [...input.matchAll(/\$(\d+) for order (\w+)/g)]
    .map(([, dollars, order]) => ({ order, dollars: Number(dollars) }));
  if (refunds.length === 0) return { content: 'I am a script. Try "Refund $40 for order 7".' };
  if (tools.some((tool) => tool.function.name === "refund")) return calls("refund", refunds);
  if (/complain/i.test(input)) return calls("complaints", [{ input }]);
  return calls("transfer_to_billing", [{}]);
}

function calls(name: string, inputs: readonly object[]): Reply {
  const tool_calls = inputs.map((input, index) => ({
    index,
    id: `call_${crypto.randomUUID()}`,
    type: "function",
    function: { name, arguments: JSON.stringify(input) },
  }));
  return { tool_calls };
}
