/**
 * The HTTP client of one model server. Only this object has the server's key.
 *
 * @module
 */

import { asError } from "../../errors.ts";
import { type DirectAnswer, sendDirectly } from "../../world/direct_request.ts";
import type { ChatDelta, ChatRequest, Embeddings, EmbedOptions } from "../model.ts";
import { type Fields, isText } from "../type_guards.ts";
import { ROUTER_HEADER } from "./offer_format.ts";
import { chatBody, deltaIn, embeddingsIn, modelIdsIn, ownerIn } from "./server_dialect.ts";
import { eventReader } from "./server_events.ts";
import { broken, reported, unavailable } from "./server_failure.ts";

/** Enough for 2 048 vectors of 4 096 numbers. */
const MAX_JSON_CHARS = 268_435_456;
/** The rest of a longer error is not read. */
const MAX_ERROR_CHARS = 65_536;

const NOT_CONNECTED = /ECONNREFUSED|UNREACH|ENOTFOUND|EAI_AGAIN/;

/** A method that fails throws a failure of `server_failure.ts`, or the reason of its signal. */
export class ModelServer {
  /** The base URL, without a slash at the end. */
  readonly url: string;
  /** Rises whenever a part of an answer arrives. */
  progress = 0;
  readonly #apiKey: string | undefined;
  /** What kind of server it said it is, at the last check. */
  #owner: unknown;

  constructor(url: string, apiKey: string | undefined) {
    this.url = url;
    this.#apiKey = apiKey;
  }

  /** The ids of the models that it serves now, and the id of its node if it is a router. */
  async models(signal: AbortSignal): Promise<{ ids: readonly string[]; routerId: unknown }> {
    const response = await this.#send("models", undefined, signal);
    const list = await this.#json(response, signal);
    this.#owner = ownerIn(list);
    return { ids: modelIdsIn(list), routerId: response.headers[ROUTER_HEADER] };
  }

  /**
   * Whether it has listed its models, but will refuse requests for them. Never rejects.
   *
   * llama.cpp lists them without a key. Elsewhere it checks the key first, even for a wrong method.
   */
  async refusesKey(signal: AbortSignal): Promise<boolean> {
    if (this.#owner !== "llamacpp") return false;
    try {
      const response = await this.#request("chat/completions", undefined, signal);
      await this.#text(response, MAX_ERROR_CHARS, signal);
      return response.statusCode === 401;
    } catch {
      return false; // the next check tells what is wrong
    }
  }

  async embed(
    input: readonly string[],
    options: EmbedOptions,
    signal: AbortSignal,
  ): Promise<Embeddings> {
    const body = { ...options, input, encoding_format: "float" };
    return embeddingsIn(await this.#json(await this.#send("embeddings", body, signal), signal));
  }

  /** Streams an answer, and throws unless it is complete. Leaving the loop ends the request. */
  async *chat(model: string, request: ChatRequest, signal: AbortSignal): AsyncGenerator<ChatDelta> {
    const body = chatBody(model, request, this.#owner);
    const response = await this.#send("chat/completions", body, signal);
    const eventsIn = eventReader();
    let isComplete = false;
    for await (const text of this.#texts(response, signal)) {
      for (const data of eventsIn(text)) {
        if (data === "[DONE]") {
          if (isComplete) return;
          continue;
        }
        const chunk = parsed(data);
        const delta = deltaIn(data.includes('"error"') ? this.#withoutKey(chunk) : chunk);
        isComplete ||= Boolean(delta.finish_reason);
        yield delta;
      }
    }
    // Ollama reports no error in a stream: it just ends it.
    if (!isComplete) throw broken("its answer ended without a finish reason");
  }

  async #json(response: DirectAnswer, signal: AbortSignal): Promise<unknown> {
    const text = await this.#text(response, MAX_JSON_CHARS, signal);
    if (text.length <= MAX_JSON_CHARS) return parsed(text);
    throw broken(`its answer exceeds ${MAX_JSON_CHARS} characters`);
  }

  async #send(path: string, json: Fields | undefined, signal: AbortSignal): Promise<DirectAnswer> {
    const response = await this.#request(path, json, signal);
    const { statusCode = 500 } = response;
    if (statusCode < 300) return response;
    const text = await this.#text(response, MAX_ERROR_CHARS, signal);
    throw reported(statusCode, this.#withoutKey(parsed(text)));
  }

  #request(path: string, json: Fields | undefined, signal: AbortSignal): Promise<DirectAnswer> {
    const headers = {
      "content-type": "application/json",
      ...this.#apiKey !== undefined && { authorization: `Bearer ${this.#apiKey}` },
    };
    const body = json && JSON.stringify(json);
    return sendDirectly(`${this.url}/${path}`, { headers, body, signal })
      .catch((error) => Promise.reject(this.#lost(error, signal)));
  }

  /** Stops reading once the text is longer than `maxChars`. */
  async #text(response: DirectAnswer, maxChars: number, signal: AbortSignal): Promise<string> {
    let whole = "";
    for await (const text of this.#texts(response, signal)) {
      whole += text;
      if (whole.length > maxChars) break;
    }
    return whole.slice(0, maxChars + 1);
  }

  async *#texts(response: DirectAnswer, signal: AbortSignal): AsyncGenerator<string> {
    const decoder = new TextDecoder();
    try {
      for await (const bytes of response) {
        this.progress++;
        yield decoder.decode(bytes, { stream: true });
      }
      signal.throwIfAborted(); // a body without a length just ends with its connection
    } catch (error) {
      throw this.#lost(error, signal);
    }
  }

  /** The runtime's error is not kept as a cause, since it may hold the request's headers. */
  #lost(thrown: unknown, signal: AbortSignal): unknown {
    if (signal.aborted) return signal.reason;
    const { message, code = "" } = Object(asError(thrown));
    const reason = message.includes(code) ? message : `${message} ${code}`.trim();
    const why = `the connection failed: ${this.#withoutKey(reason)}`;
    return NOT_CONNECTED.test(why) ? unavailable(why) : broken(why);
  }

  /** A server or a proxy may quote the request's headers in an error. */
  #withoutKey(value: unknown): unknown {
    const key = this.#apiKey;
    if (key === undefined) return value;
    const hide = (_: string, inner: unknown) =>
      isText(inner) ? inner.replaceAll(key, "***") : inner;
    return JSON.parse(JSON.stringify(value), hide);
  }
}

/** The JSON in a text, or else the text. */
function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return text;
  }
}
