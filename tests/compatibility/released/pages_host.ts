/** A node with a gateway, and a page that can use the gateway of another version. */

import type * as clients from "../../../lib/client/mod.ts";
import type * as gateways from "../../../lib/gateway/mod.ts";
import type { ActorSystem } from "../../../mod.ts";
import { entry, pul, startSystem } from "./package.ts";

const { gateway } = await entry<typeof gateways>("gateway");
const { connect } = await entry<typeof clients>("client");

/** The foreign origin whose pages the gateways allow. */
export const ORIGIN = "https://example.com";

type Verdict = "allows" | "refuses" | "fails";

class Score {
  state = { points: 0, text: "" };
  add(): number {
    this.state.text = "x".repeat(5_000); // so that some states exceed any window
    return ++this.state.points;
  }
}

class Host {
  system!: ActorSystem;
  #verdict: Verdict = "allows";
  #checks = 0;
  #sent = new Set<string>();
  #cluster: clients.Client | undefined;
  #shown: { points?: number; error?: { kind: string; retryable: boolean } } = {};

  /** Serves `/users`, which has `identify`, and `/links`, which has only `allow`. */
  async serve(): Promise<this> {
    const options = {
      entities: { Score: ["$changes", "add"] },
      cors: { origin: ORIGIN },
      limits: { reidentifyMs: 20, heartbeatMs: 1e9 },
      allow: () => {
        this.#checks++;
        if (this.#verdict === "fails") throw new Error("no database");
        return this.#verdict === "allows";
      },
    };
    const apps = { users: gateway({ ...options, identify: () => "ann" }), links: gateway(options) };
    const app = gateway({}).route("/users", apps.users).route("/links", apps.links);
    this.system = await startSystem({
      storage: "memory",
      http: (request, env) => {
        const { method, headers } = request;
        if (method === "POST") this.#sent.add(`${headers.get("content-type")}`);
        return app.fetch(request, env);
      },
    });
    pul.entity(Score, { system: this.system });
    return this;
  }
  decide(verdict: Verdict): void {
    this.#verdict = verdict;
  }
  checks(): number {
    return this.#checks;
  }
  /** The content types of the requests since the last time. */
  takeTypes(): string[] {
    const types = [...this.#sent];
    this.#sent.clear();
    return types;
  }

  /** Opens a page that follows a score. */
  async open(url: string, transport: "websocket" | "http", key: string): Promise<void> {
    await this.close();
    this.#cluster = await connect(url, { transport, connectTimeoutMs: 60_000 });
    this.#shown = {};
    const shown = this.#shown;
    const changes = this.#cluster.entity<Score>("Score").at(key).$changes();
    Array.fromAsync(changes, ({ points }) => shown.points = points)
      .catch(({ kind, retryable }) => shown.error = { kind, retryable });
  }
  add(key: string): Promise<number> {
    return this.#cluster!.entity<Score>("Score").at(key).add();
  }
  shown(): { points?: number; error?: { kind: string; retryable: boolean } } {
    return this.#shown;
  }
  async close(): Promise<void> {
    await this.#cluster?.close();
  }
}

export function start(): Promise<Host> {
  return new Host().serve();
}
