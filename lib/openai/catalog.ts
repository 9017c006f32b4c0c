/** The models of an app, and who may use them. */

import { decide, HttpError } from "../http/http_error.ts";
import { InFlightCalls } from "../system/resolving/in_flight_calls.ts";
import { hostOf } from "../system/services/service_host.ts";
import { noModelYet, unknownModel } from "./api_error.ts";
import type { OpenaiOptions, Settings } from "./options.ts";
import type { Visit } from "./routed_request.ts";
import { ModelInstances } from "./model_instances.ts";
import { Discovery } from "./upstream/discovery.ts";
import { ROUTER_HEADER } from "./upstream/offer_format.ts";

/** Finds models by their public names. A configured model hides a discovered one of its name. */
export class Catalog<User> {
  readonly #models = new Map<string, ModelInstances>();
  readonly #discovery: Discovery | undefined;
  readonly #allow: OpenaiOptions<User>["allow"];
  /** When a model was first described, in Unix seconds. An app has no clock before a request. */
  #created: number | undefined;

  constructor({ models, discover, limits }: Settings, allow: OpenaiOptions<User>["allow"]) {
    this.#allow = allow;
    const open = new InFlightCalls();
    for (const [name, options] of models) {
      const pathsOf = () => [options.actor];
      this.#models.set(name, new ModelInstances(name, { ...options, pathsOf }, limits, open));
    }
    this.#discovery = discover &&
      new Discovery((id, pathsOf) =>
        new ModelInstances(id, { ...discover, pathsOf }, limits, open)
      );
  }

  /** @throws {HttpError} 404: there is no such model. 403: the user may not use it. */
  async find(name: string, visit: Visit): Promise<ModelInstances> {
    const model = this.#models.get(name) ?? this.#discovery?.find(name, visit.system);
    if (model === undefined) {
      const isEmpty = this.#models.size === 0 && !this.#discovery?.offered(visit.system).length;
      throw isEmpty ? noModelYet(name) : unknownModel(name);
    }
    if (await this.#allows(name, visit)) return model;
    throw new HttpError(403, "forbidden", `Cannot use model "${name}": the user is not allowed to`);
  }

  /** The answer of `/v1/models`. */
  async list(visit: Visit): Promise<Response> {
    const offered = this.#discovery?.offered(visit.system) ?? [];
    const models = [
      ...this.#models.values(),
      ...offered.filter(({ name }) => !this.#models.has(name)),
    ];
    const allowed = await Promise.all(
      models.map(({ name }) =>
        this.#allows(name, visit).catch((error) => {
          if (error instanceof HttpError && error.status === 403) return false;
          throw error;
        })
      ),
    );
    const data = models.filter((_, at) => allowed[at]).map((model) => this.describe(model, visit));
    const headers = { ...this.#discovery && { [ROUTER_HEADER]: visit.system.nodeId } };
    return Response.json({ object: "list", data }, { headers });
  }

  /** One entry of that list. */
  describe({ name }: ModelInstances, { system }: Visit): object {
    this.#created ??= Math.floor(hostOf(system).clock.wallTime() / 1_000);
    return { id: name, object: "model", created: this.#created, owned_by: "pulsing" };
  }

  async #allows(model: string, { user, request }: Visit): Promise<boolean> {
    const access = { user: user as User, model, request }; // `identify` has returned it
    const allow = this.#allow;
    return allow === undefined || await decide(() => allow(access)) === true;
  }
}
