/**
 * A node with stored collections and workflows. Today and the releases run this same file.
 *
 * @module
 */

import assert from "node:assert/strict";
import type * as clients from "../../../../lib/client/mod.ts";
import type * as gateways from "../../../../lib/gateway/mod.ts";
import type { ActorSystem, ImportResult, RunState, RunStatus } from "../../../../mod.ts";
import { entry, startSystem } from "../package.ts";
import type { Storage } from "../stateful_host.ts";
import { type Effect, PAUSE_MS } from "./order_workflow.ts";
import { Orders } from "./orders.ts";
import { Shelves } from "./shelves.ts";

/** The options of a {@link DurableHost}. They are passed as JSON. */
export interface DurableOptions {
  readonly storage: Storage;
  /** Runs stop at their stage in the first process. In a successor, their pauses are over. */
  readonly role: "first" | "successor";
  readonly seeds?: string[];
}

/** An export of the shelves, and one of the runs. */
export type Exports = Record<"shelves" | "orders", Uint8Array>;

/** What `startNode` calls. It may change the clock, so the process must be the node's own. */
export async function start({ storage, role, seeds = [] }: DurableOptions): Promise<DurableHost> {
  if (role === "successor") {
    const now = Date.now;
    Date.now = () => now() + 2 * PAUSE_MS;
  }
  const { gateway } = await entry<typeof gateways>("gateway");
  const app = gateway({ workflows: { order: ["status", "output", "result"] } });
  const limits = { shutdownTimeoutMs: 60_000 }; // a busy machine must not cut a hand-over short
  const system = await startSystem({ seeds, limits, http: app.fetch });
  return new DurableHost(system, storage, role);
}

/** One node, and what tests let it do. */
export class DurableHost {
  readonly system: ActorSystem;
  readonly #effects: Effect[] = [];
  readonly #leaving = Promise.withResolvers<void>();
  readonly #shelves: Shelves;
  readonly #orders: Orders;

  constructor(system: ActorSystem, storage: Storage, role: DurableOptions["role"]) {
    const workshop = {
      isFirst: role === "first",
      effects: this.#effects,
      leaving: this.#leaving.promise,
    };
    this.system = system;
    this.#shelves = new Shelves(system, storage);
    this.#orders = new Orders(system, storage, workshop);
  }

  changeShelves(round: number): Promise<void> {
    return this.#shelves.change(round);
  }
  checkShelves(rounds: number): Promise<void> {
    return this.#shelves.check(rounds);
  }
  followShelves(rounds: number): Promise<void> {
    return this.#shelves.follow(rounds);
  }

  async beginRuns(ids: readonly string[]): Promise<void> {
    await Promise.all(ids.map((id) => this.#orders.begin(id)));
  }
  async finishRuns(ids: readonly string[]): Promise<void> {
    await Promise.all(ids.map((id) => this.#orders.finish(id)));
  }
  /** Only today's code knows `force`. */
  async force(verb: "cancel" | "retry", id: string): Promise<void> {
    await this.#orders.all.at(id)[verb]({ force: true });
  }
  statuses(ids: readonly string[]): Promise<RunStatus[]> {
    return Promise.all(ids.map((id) => this.#orders.all.at(id).status()));
  }
  runsIn(state: RunState): Promise<unknown[]> {
    return Array.fromAsync(this.#orders.all.keys({ state }));
  }
  /** The steps that this process has run. */
  effects(): Effect[] {
    return this.#effects;
  }

  /** Reads a finished run with this package's client, through the gateway of another node. */
  async useGateway(addr: string, id: string): Promise<void> {
    const { connect } = await entry<typeof clients>("client");
    await using cluster = await connect(`http://${addr}`, { connectTimeoutMs: 60_000 });
    const far = cluster.workflow("order").at(id);
    const near = this.#orders.all.at(id);
    assert.equal((await far.status()).state, "done");
    assert.deepEqual(await far.result(), await near.result());
    assert.deepEqual(await Array.fromAsync(far.output()), await Array.fromAsync(near.output()));
  }

  async export(): Promise<Exports> {
    return {
      shelves: await new Response(this.#shelves.all.export()).bytes(),
      orders: await new Response(this.#orders.all.export()).bytes(),
    };
  }
  async import({ shelves, orders }: Exports): Promise<ImportResult[]> {
    return [
      await this.#shelves.all.import(shelves, { replace: true }),
      await this.#orders.all.import(orders, { replace: true }),
    ];
  }

  async leave(): Promise<void> {
    const shutdown = this.system.shutdown();
    this.#leaving.resolve();
    await shutdown;
  }
}
