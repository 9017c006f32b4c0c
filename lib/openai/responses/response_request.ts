/**
 * Translates a request for a response into a request for a chat completion.
 *
 * @module
 */

import { HttpError, overLimit } from "../../http/http_error.ts";
import { invalidField } from "../api_error.ts";
import type { ChatRequest, ChatTool } from "../model.ts";
import { BOOLEAN, chatRequestOf, checked, MODEL, POSITIVE, type Rules } from "../requests.ts";
import { type Fields, isAbsent, isFields, isListOf, isText } from "../type_guards.ts";
import { type ItemResolver, messagesOf } from "./input_messages.ts";

/** A checked request for a response. */
export interface ResponseRequest {
  readonly chat: ChatRequest;
  /** The settings that a response repeats. */
  readonly echo: Fields;
  /** Whether the client may refer to the items of the answer later. */
  readonly isCached: boolean;
}

/** Where the items come from that a request refers to. */
export interface EarlierItems {
  /** Returns the JSON of an item. */
  get(id: string): string | undefined;
  /** Bounds the items together, so that a small request cannot grow into a huge one. */
  readonly maxBodyBytes: number;
}

const WHOLE_CONVERSATION = 'send the whole conversation as "input"';
const never = () => false;

const RULES: Rules = {
  model: MODEL,
  previous_response_id: {
    expected: `none, since responses are not stored; ${WHOLE_CONVERSATION}, and leave ` +
      "previousResponseId or use_previous_response_id unset in the client",
    fits: never,
  },
  conversation: {
    expected: `none, since conversations are not stored; ${WHOLE_CONVERSATION}, and leave ` +
      "conversationId unset in the client",
    fits: never,
  },
  prompt: { expected: 'none, since prompts are not stored; set "instructions"', fits: never },
  background: {
    expected: 'false, since responses are not stored; set "stream" for a long answer',
    fits: (background) => background === false,
  },
  input: {
    expected: "a string or a list of one or more items",
    isRequired: true,
    fits: (input) => isText(input) || Array.isArray(input) && input.length > 0,
  },
  instructions: { expected: "a string", fits: isText },
  tools: { expected: "a list of tools", fits: (tools) => isListOf(tools, isFields) },
  max_output_tokens: POSITIVE,
  text: { expected: "an object", fits: isFields },
  reasoning: { expected: "an object", fits: isFields },
  include: { expected: "a list of strings", fits: (names) => isListOf(names, isText) },
  store: BOOLEAN,
};

/** Fields that are translated, or that mean nothing to a chat. All others reach the model. */
const OWN_FIELDS: ReadonlySet<string> = new Set([
  ...Object.keys(RULES),
  ...["tool_choice", "parallel_tool_calls", "top_logprobs", "stream_options", "metadata"],
  ...["truncation", "max_tool_calls", "context_management"],
]);

const ECHO_DEFAULTS: Fields = {
  instructions: null,
  max_output_tokens: null,
  metadata: {},
  parallel_tool_calls: true,
  reasoning: null,
  temperature: null,
  text: { format: { type: "text" } },
  tool_choice: "auto",
  tools: [],
  top_p: null,
};

/**
 * Reads the body of a request for a response.
 *
 * @throws {HttpError} 400, with the wrong field as `param`. 413: it refers to too much.
 */
export function responseRequestOf(body: unknown, earlier: EarlierItems): ResponseRequest {
  const fields = checked(body, RULES);
  const { input, instructions } = fields;
  const items = Array.isArray(input) ? input : [{ role: "user", content: input }];
  const system = instructions ? [{ role: "system", content: instructions }] : [];
  const chat = chatRequestOf({
    ...Object.fromEntries(Object.entries(fields).filter(([name]) => !OWN_FIELDS.has(name))),
    ...withoutAbsent({ ...settingsOf(fields), ...toolSettingsOf(fields) }),
    messages: [...system, ...messagesOf(items, resolverOf(earlier))],
  });
  const echo = Object.entries(ECHO_DEFAULTS).map(([name, usual]) => [name, fields[name] ?? usual]);
  return { chat, echo: Object.fromEntries(echo), isCached: fields["store"] !== false };
}

function settingsOf(fields: Fields): Fields {
  const { model, text, reasoning, include, top_logprobs, stream } = fields;
  const { format, verbosity }: Fields = isFields(text) ? text : {};
  const hasLogprobs = Array.isArray(include) && include.includes("message.output_text.logprobs");
  return {
    model,
    max_completion_tokens: fields["max_output_tokens"],
    response_format: responseFormatOf(format),
    verbosity,
    reasoning_effort: isFields(reasoning) ? reasoning["effort"] : undefined,
    ...hasLogprobs && { logprobs: true, top_logprobs },
    ...stream === true && { stream_options: { include_usage: true } },
  };
}

function responseFormatOf(format: unknown): Fields | undefined {
  if (isAbsent(format)) return undefined;
  const { type, ...json_schema }: Fields = isFields(format) ? format : {};
  if (type === "text") return undefined;
  if (type === "json_object") return { type };
  if (type === "json_schema" && isFields(json_schema["schema"])) return { type, json_schema };
  throw invalidField(
    "text.format",
    'the type "text", "json_object", or "json_schema" with a schema',
  );
}

/** Engines refuse the settings of tools in a request that has no tools. */
function toolSettingsOf(
  { tools: given, tool_choice: choice, parallel_tool_calls }: Fields,
): Fields {
  let tools = Array.isArray(given) ? given.map(chatToolOf) : [];
  let tool_choice = choice;
  if (isFields(choice) && choice["type"] === "function" && isText(choice["name"])) {
    tool_choice = { type: "function", function: { name: choice["name"] } };
  } else if (isFields(choice) && choice["type"] === "allowed_tools") {
    const allowed = new Set([choice["tools"]].flat().filter(isFields).map(({ name }) => name));
    tools = tools.filter((tool) => allowed.has(tool.function?.name));
    tool_choice = choice["mode"];
  } else if (!isText(choice ?? "")) {
    throw invalidField("tool_choice", '"auto", "none", "required", a function or allowed tools');
  }
  return tools.length > 0 ? { tools, tool_choice, parallel_tool_calls } : {};
}

function chatToolOf({ type, name, description, parameters, strict }: Fields, at: number): ChatTool {
  if (type !== "function") {
    const expected = '"function", since hosted tools such as web search are not supported; ' +
      "remove the tool from the client, or give it a function tool that does the same";
    throw invalidField(`tools[${at}].type`, expected);
  }
  if (!isText(name)) throw invalidField(`tools[${at}].name`, "a string");
  return { type, function: { name, ...withoutAbsent({ description, parameters, strict }) } };
}

function resolverOf(earlier: EarlierItems): ItemResolver {
  let chars = 0;
  return (id, param) => {
    const json = earlier.get(id);
    if (json === undefined) throw unknownItem(id, param);
    chars += json.length;
    if (chars > earlier.maxBodyBytes) throw overLimit(413, "maxBodyBytes", earlier.maxBodyBytes);
    return JSON.parse(json);
  };
}

function unknownItem(id: string, param: string): HttpError {
  const message = `Cannot find item "${id.slice(0, 256)}": a router keeps only its own recent ` +
    'items; set "store" to false, so that the client sends whole items. In the AI SDK, that is ' +
    "providerOptions: { openai: { store: false } }";
  const fields = { code: "item_not_found", details: { param } };
  return new HttpError(400, "invalid-message", message, fields);
}

function withoutAbsent(fields: Fields): Fields {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => !isAbsent(value)));
}
