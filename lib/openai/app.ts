/** The routes of the OpenAI API. */

import { BodyBudget } from "../http/body_budget.ts";
import { type Context, type Hono, HttpApp, type RouteHandler } from "../http/http_app.ts";
import { keepOpen } from "../http/long_response_settings.ts";
import { Quota } from "../http/quota.ts";
import { readJson } from "../http/request_body.ts";
import { hostOf } from "../system/services/service_host.ts";
import { errorBody, tooManyOfUser } from "./api_error.ts";
import { Catalog } from "./catalog.ts";
import { type OpenaiLimits, type OpenaiOptions, settingsOf } from "./options.ts";
import { chatOrder, embeddingOrder, type Order, responseOrder } from "./orders.ts";
import { ItemCache } from "./responses/item_cache.ts";
import { RoutedRequest, type Visit } from "./routed_request.ts";
import { type ServedParts, ServedRequest } from "./served_request.ts";

/**
 * The class of the package `hono`, which documents it.
 *
 * @internal
 */
type HonoApp = Hono;

/**
 * Makes a Hono app that serves chat completions, responses, embeddings and the list of models.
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
  readonly #bodies: BodyBudget;
  readonly #users: Quota<string | undefined>;
  readonly #onUsage: ServedParts["onUsage"];

  constructor(options: OpenaiOptions<User>) {
    const settings = settingsOf(options);
    const { limits } = settings;
    const catalog = new Catalog(settings, options.allow);
    this.#catalog = catalog;
    this.#limits = limits;
    this.#bodies = new BodyBudget(limits.maxPendingBodyBytes);
    this.#users = new Quota(limits.maxRequestsPerUser, tooManyOfUser);
    this.#onUsage = options.onUsage as ServedParts["onUsage"]; // its users come from `identify`
    this.http = new HttpApp(options, (error) => JSON.stringify(errorBody(error)), {
      hasRequestIds: true,
    });
    const items = new ItemCache(limits);
    this.#serve("/v1/chat/completions", chatOrder);
    this.#serve("/v1/responses", (body, visit) => responseOrder(body, { ...visit, items, limits }));
    this.#serve("/v1/embeddings", embeddingOrder);
    this.#route("GET", "/v1/models", (visit) => catalog.list(visit));
    this.#route("GET", "/v1/models/:name{.+}", async (visit, { req }) => {
      const model = await catalog.find(req.param("name") ?? "", visit);
      return Response.json(catalog.describe(model, visit));
    });
  }

  #route(method: "GET" | "POST", path: string, handler: Handler): void {
    const answer: RouteHandler = async (context, system, requestId) => {
      const request = context.req.raw;
      keepOpen(request, context.env);
      const identity = await this.http.identify(request);
      return await handler({ system, request, requestId, ...identity }, context);
    };
    this.http.route(path, method === "GET" ? { GET: answer, HEAD: answer } : { POST: answer });
  }

  /** Adds a route that a model answers. */
  #serve(path: string, orderOf: (body: unknown, visit: Visit) => Order): void {
    this.#route("POST", path, async (visit, { req }) => {
      // A request counts while its body is read, so that one user cannot take all room for bodies.
      const leave = this.#users.take(visit.userKey);
      let served: ServedRequest | undefined;
      try {
        const body = await readJson(req, this.#limits, hostOf(visit.system).clock, this.#bodies);
        const { model, answer } = orderOf(body, visit);
        served = await this.#admit(model, visit, leave);
        return await answer(served);
      } catch (error) {
        if (served !== undefined) throw served.fail(error);
        leave();
        throw error;
      }
    });
  }

  async #admit(model: string, visit: Visit, onEnd: () => void): Promise<ServedRequest> {
    const { system, requestId } = visit;
    const routed = new RoutedRequest(await this.#catalog.find(model, visit), visit);
    const report = (error: unknown) => this.http.report(error, system, { requestId, model });
    const settings = { limits: this.#limits, onUsage: this.#onUsage };
    return new ServedRequest({ visit, model, routed, report, onEnd, ...settings });
  }
}
