/** The routes of the OpenAI API. */

import { BodyBudget } from "../http/body_budget.ts";
import { type Context, type Hono, HttpApp, type RouteHandler } from "../http/http_app.ts";
import type { HttpError } from "../http/http_error.ts";
import { keepOpen } from "../http/long_response_settings.ts";
import { Quota } from "../http/quota.ts";
import { readJson } from "../http/request_body.ts";
import type { ActorSystem } from "../system/actor_system.ts";
import { hostOf } from "../system/services/service_host.ts";
import { RateLimitedWarnings } from "../world/rate_limited_warnings.ts";
import { anthropicErrorBody, errorBody, LimitError, tooManyOfUser } from "./api_error.ts";
import { Catalog } from "./catalog.ts";
import { FORWARDED_ROUTES, isAnthropic } from "./forwarded_routes.ts";
import { forwardedOrder } from "./forwarding.ts";
import { type OpenaiOptions, type Settings, settingsOf } from "./options.ts";
import { chatOrder, embeddingOrder, type Order, responseOrder } from "./orders.ts";
import { ItemCache } from "./responses/item_cache.ts";
import { RoutedRequest, type Router, type Visit } from "./routed_request.ts";
import { Scheduler } from "./routing/scheduler.ts";
import { ServedRequest } from "./served_request.ts";

/** On an answer: the id of the node whose instance has written it. */
const NODE_HEADER = "pulsing-node";

/**
 * The class of the package `hono`, which documents it.
 *
 * @internal
 */
type HonoApp = Hono;

/**
 * Makes a Hono app that serves chat completions, responses, embeddings and the list of models.
 *
 * Each request goes to the least filled instance of its model, when that has room. If that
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
  return new OpenaiApp(options as OpenaiOptions).http.hono; // callbacks only get users of `identify`
}

type Handler = (visit: Visit, context: Context) => Promise<Response>;

/** Returns the request that `identify` sees. */
type Credentials = (request: Request) => Request;

class OpenaiApp {
  readonly http: HttpApp;
  readonly #options: OpenaiOptions;
  readonly #settings: Settings;
  readonly #bodies: BodyBudget;
  readonly #users: Quota<string | undefined>;
  /** An app can be on the ports of several nodes, and learns of each at its first request. */
  readonly #routers = new WeakMap<ActorSystem, Router>();

  constructor(options: OpenaiOptions) {
    this.#settings = settingsOf(options);
    this.#options = { ...options };
    const { limits, discover } = this.#settings;
    this.#bodies = new BodyBudget(limits.maxPendingBodyBytes);
    this.#users = new Quota(limits.maxRequestsPerUser, tooManyOfUser);
    this.http = new HttpApp(options, errorJson, { hasRequestIds: true });
    const items = new ItemCache(limits);
    this.#serve("/v1/chat/completions", chatOrder);
    this.#serve("/v1/responses", (body, visit) => responseOrder(body, { ...visit, items, limits }));
    this.#serve("/v1/embeddings", embeddingOrder);
    for (const route of discover === undefined ? [] : FORWARDED_ROUTES) {
      const orderOf = (body: unknown, { request }: Visit) => forwardedOrder(route, body, request);
      this.#serve(`/v1/${route}`, orderOf, withKeyAsBearer);
    }
    this.#route("GET", "/v1/models", (visit) => this.#routerOn(visit.system).catalog.list(visit));
    this.#route("GET", "/v1/models/:name{.+}", async (visit, { req }) => {
      const { catalog } = this.#routerOn(visit.system);
      return Response.json(catalog.describe(await catalog.find(req.param("name") ?? "", visit)));
    });
  }

  #routerOn(system: ActorSystem): Router {
    const known = this.#routers.get(system);
    if (known !== undefined) return known;
    const { clock, logger } = hostOf(system).inRoom("http");
    const catalog = new Catalog(system, this.#settings, this.#options.allow);
    const scheduler = new Scheduler(system, () => catalog.all());
    const router = { catalog, scheduler, warnings: new RateLimitedWarnings(clock, logger) };
    this.#routers.set(system, router);
    return router;
  }

  #route(method: "GET" | "POST", path: string, handler: Handler, credentials?: Credentials): void {
    const answer: RouteHandler = async (context, system, requestId) => {
      const request = context.req.raw;
      keepOpen(request, context.env);
      const identity = await this.http.identify(credentials?.(request) ?? request);
      return await handler({ system, request, requestId, ...identity }, context);
    };
    this.http.route(path, method === "GET" ? { GET: answer, HEAD: answer } : { POST: answer });
  }

  /** Adds a route that a model answers. */
  #serve(
    path: string,
    orderOf: (body: unknown, visit: Visit) => Order,
    credentials?: Credentials,
  ): void {
    const handler: Handler = async (visit, { req }) => {
      // A request counts while its body is read, so that one user cannot take all room for bodies.
      const leave = this.#users.take(visit.userKey);
      let served: ServedRequest | undefined;
      try {
        const { clock } = hostOf(visit.system);
        const body = await readJson(req, this.#settings.limits, clock, this.#bodies);
        const { model, answer } = orderOf(body, visit);
        served = await this.#admit(model, visit, leave);
        const response = await answer(served);
        const { nodeId } = served.routed;
        if (nodeId !== undefined) response.headers.set(NODE_HEADER, nodeId);
        return response;
      } catch (error) {
        if (served !== undefined) throw served.fail(error);
        leave();
        throw error;
      }
    };
    this.#route("POST", path, handler, credentials);
  }

  async #admit(model: string, visit: Visit, onEnd: () => void): Promise<ServedRequest> {
    const { system, requestId } = visit;
    const router = this.#routerOn(system);
    const routed = new RoutedRequest(router, await router.catalog.find(model, visit), visit);
    const report = (error: unknown) => {
      if (error instanceof LimitError) {
        const fields = { requestId, model, limit: error.limit, problem: error.message };
        router.warnings.warn(error.limit, "a request has reached a limit", fields);
      }
      return this.http.report(error, system, { requestId, model });
    };
    return new ServedRequest({ visit, routed, report, onEnd, onUsage: this.#options.onUsage });
  }
}

function errorJson(error: HttpError, path: string): string {
  return JSON.stringify(isAnthropic(path) ? anthropicErrorBody(error) : errorBody(error));
}

/** Anthropic's clients send their key as `x-api-key`. An `identify` for OpenAI's finds it too. */
function withKeyAsBearer(request: Request): Request {
  const key = request.headers.get("x-api-key");
  if (key === null || request.headers.has("authorization")) return request;
  const headers = new Headers(request.headers);
  headers.set("authorization", `Bearer ${key}`);
  return new Request(request.url, { method: request.method, headers });
}
