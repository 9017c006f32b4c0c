/** A node with a gateway, and a page. Today and the last release run this file. */

import type * as clients from "../../../lib/client/mod.ts";
import type * as gateways from "../../../lib/gateway/mod.ts";
import type { ActorSystem } from "../../../mod.ts";
import { entry, pul, startSystem } from "./package.ts";

const { gateway } = await entry<typeof gateways>("gateway");
const { connect } = await entry<typeof clients>("client");

class Score {
  state = { points: 0, text: "" };
  add(): number {
    this.state.text = "x".repeat(5_000); // so that some states exceed any window
    return ++this.state.points;
  }
}

export class Host {
  /** What `allow` answers, and how often it was asked. */
  allows = true;
  checks = 0;
  #cluster: clients.Client | undefined;
  #shown: { points?: number; error?: { kind: string; retryable: boolean } } = {};

  /** Serves `/users`, which has `identify`, and `/links`, which has only `allow`. */
  async serve(): Promise<ActorSystem> {
    const options = {
      entities: { Score: ["$changes", "add"] },
      workflows: { approval: ["start", "send", "forceCancel", "status", "output", "result"] },
      limits: { reidentifyMs: 20, heartbeatMs: 1e9 },
      allow: () => {
        this.checks++;
        return this.allows;
      },
    } as const;
    const apps = { users: gateway({ ...options, identify: () => "ann" }), links: gateway(options) };
    const app = gateway({}).route("/users", apps.users).route("/links", apps.links);
    const system = await startSystem({ storage: "memory", http: app.fetch });
    pul.entity(Score, { name: "Score", system });
    pul.workflow("approval", async (run) => {
      await run.step("ask", ({ emit }) => emit("asked"));
      return await run.waitFor("answer");
    }, { system });
    return system;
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
  async approve(id: string): Promise<unknown> {
    const run = this.#cluster!.workflow("approval").at(id);
    await run.start();
    await run.send("answer", "yes");
    const events = await Array.fromAsync(run.output());
    const output = events.flatMap((event) => event.kind === "item" ? [event.value] : []);
    return { output, result: await run.result() };
  }
  async cancel(id: string): Promise<string> {
    const run = this.#cluster!.workflow("approval").at(id);
    await run.start();
    await run.cancel({ force: true });
    return (await run.status()).state;
  }
  shown(): { points?: number; error?: { kind: string; retryable: boolean } } {
    return this.#shown;
  }
  async close(): Promise<void> {
    await this.#cluster?.close();
  }
}

export function start(): Host {
  return new Host();
}
