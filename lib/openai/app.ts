/** The routes of the OpenAI API. */

import {
  type Context,
  type Hono,
  type HonoRequest,
  HttpApp,
  type RouteHandler,
} from "../http/http_app.ts";
import { keepOpen } from "../http/long_response_settings.ts";
import { readJson } from "../http/request_body.ts";
import { hostOf } from "../system/services/service_host.ts";
import { errorBody } from "./api_error.ts";
import { Catalog } from "./catalog.ts";
import { beginChat, streamedResponse, wholeResponse } from "./chat.ts";
import { embeddingList } from "./embedding_list.ts";
import { type OpenaiLimits, type OpenaiOptions, settingsOf } from "./options.ts";
import { chatRequestOf, embeddingRequestOf } from "./requests.ts";
import { RoutedRequest, type Visit } from "./routed_request.ts";

/**
 * The class of the package `hono`, which documents it.
 *
 * @internal
 */
type HonoApp = Hono;

/**
 * Makes a Hono app that serves `/v1/chat/completions`, `/v1/embeddings` and `/v1/models`.
 *
 * Each request goes to the instance of its model that has the fewest open requests. If that
 * instance is lost before its first token, another one takes over. If it is lost later, the client
 * gets an error, never a shortened answer. A shutdown of the system waits for running answers.
 *
 * @typeParam User What `identify` returns.
 * @param options The models, who may use them, and limits.
 * @returns The app. Pass its `fetch` to `init({ http })`, `Deno.serve` or `Bun.serve`.
 * @throws {TypeError} An option is unknown or malformed.
 * @throws {RangeError} A number is out of range.
 *
 * @example Serve a model on the port of a node
 * ```ts
 * import * as pul from "@pulsing/core";
 * import { type ChatRequest, messageText, openai } from "@pulsing/core/openai";
 * import assert from "node:assert/strict";
 *
 * class Parrot {
 *   *chat({ messages }: ChatRequest) {
 *     yield "You said: ";
 *     yield* messages.map(messageText);
 *   }
 * }
 *
 * const app = openai({ models: { parrot: "services/parrot" } });
 * await using system = await pul.actorSystem({ addr: "127.0.0.1:0", http: app.fetch });
 * await system.spawnClass(Parrot, { name: "services/parrot" });
 *
 * const response = await fetch(`http://${system.addr}/v1/chat/completions`, {
 *   method: "POST",
 *   body: JSON.stringify({ model: "parrot", messages: [{ role: "user", content: "hello" }] }),
 * });
 * const { choices } = await response.json();
 * assert.equal(choices[0].message.content, "You said: hello");
 * ```
 */
export function openai<User = undefined>(options: OpenaiOptions<User>): HonoApp {
  return new OpenaiApp(options).http.hono;
}

type Handler = (visit: Visit, context: Context) => Promise<Response>;

class OpenaiApp<User> {
  readonly http: HttpApp;
  readonly #catalog: Catalog<User>;
  readonly #limits: OpenaiLimits;

  constructor(options: OpenaiOptions<User>) {
    const settings = settingsOf(options);
    const catalog = this.#catalog = new Catalog(settings, options.allow);
    this.#limits = settings.limits;
    this.http = new HttpApp(options, (error) => JSON.stringify(errorBody(error)));
    this.#route("POST", "/v1/chat/completions", (visit, { req }) => this.#chat(visit, req));
    this.#route("POST", "/v1/embeddings", (visit, { req }) => this.#embed(visit, req));
    this.#route("GET", "/v1/models", async (visit) => Response.json(await catalog.list(visit)));
    this.#route("GET", "/v1/models/:name{.+}", async (visit, { req }) => {
      const model = await catalog.find(req.param("name") ?? "", visit);
      return Response.json(catalog.describe(model, visit));
    });
  }

  #route(method: "GET" | "POST", path: string, handler: Handler): void {
    const answer: RouteHandler = async (context, system) => {
      const request = context.req.raw;
      keepOpen(request, context.env);
      return await handler({ system, request, ...await this.http.identify(request) }, context);
    };
    this.http.route(path, method === "GET" ? { GET: answer, HEAD: answer } : { POST: answer });
  }

  async #chat(visit: Visit, req: HonoRequest): Promise<Response> {
    const request = chatRequestOf(await this.#bodyOf(visit, req));
    const routed = new RoutedRequest(await this.#catalog.find(request.model, visit), visit);
    const report = (error: unknown) =>
      this.http.report(error, visit.system, { model: request.model });
    try {
      const chat = await beginChat(routed, request, hostOf(visit.system));
      return request.stream
        ? streamedResponse(chat, report)
        : await wholeResponse(chat, this.#limits.maxAnswerChars);
    } catch (error) {
      throw report(error);
    }
  }

  async #embed(visit: Visit, req: HonoRequest): Promise<Response> {
    const request = embeddingRequestOf(await this.#bodyOf(visit, req));
    const routed = new RoutedRequest(await this.#catalog.find(request.options.model, visit), visit);
    const args = [request.texts, request.options];
    try {
      const answer = await routed.start({ method: "embed", args, begin: (call) => call.next() });
      routed.end();
      return Response.json(embeddingList(answer.value, request));
    } catch (error) {
      throw this.http.report(error, visit.system, { model: request.options.model });
    }
  }

  #bodyOf({ system }: Visit, req: HonoRequest): Promise<unknown> {
    return readJson(req, this.#limits, hostOf(system).clock);
  }
}
