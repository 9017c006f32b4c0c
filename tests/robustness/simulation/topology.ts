/** Simulated clusters in which not every node can dial every other one. */

import { TestCluster } from "../../../lib/testing/mod.ts";
import type { Connection, Transport } from "../../../lib/base/contracts/transport.ts";
import { type Clock, sleep } from "../../../lib/base/platform/clock.ts";
import * as pul from "../../../mod.ts";
import { TappedConnection } from "./tapped_connection.ts";

/** Where a node is. All nodes listen on port 7000, and node 0 is the seed of the others. */
export interface Place {
  /** The host from which others see it come; by default its own name. */
  readonly seenAs?: string;
  /** Whether dials to it get no answer, as behind a NAT or a firewall. */
  readonly isClosed?: boolean;
  readonly options?: pul.InitOptions;
}

/** Answers calls and streams. */
export class Service {
  readonly #clock: Clock;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  echo(value: number): number {
    return value;
  }

  async *ticks(): AsyncGenerator<number> {
    for (let tick = 0;; tick++) yield await sleep(this.#clock, 100).then(() => tick);
  }
}

/** A cluster whose nodes listen on all interfaces, each with a {@link Service}. */
export class Topology implements AsyncDisposable {
  readonly cluster: TestCluster;
  /** For each node, how long its next dials take to connect. */
  readonly connectMs: Map<number, number> = new Map();
  /** For each node, how long the first bytes of its next dials are held up. */
  readonly helloMs: Map<number, number> = new Map();
  readonly #places: readonly Place[];
  readonly #clocks: Clock[] = [];
  readonly #connections: Connection[] = [];
  readonly #log: { index: number; level: string; message: string }[] = [];

  constructor(places: readonly Place[], seed: number) {
    this.#places = places;
    const configure = (options: pul.InitOptions, index: number) => this.#configure(options, index);
    this.cluster = new TestCluster({ seed, configure, record: false });
  }

  /** Starts the nodes one after the other. */
  static async start(places: readonly Place[], seed = 1): Promise<Topology> {
    await (await TestCluster.start(0))[Symbol.asyncDispose](); // loads what simulated nodes need
    const topology = new Topology(places, seed);
    for (const _ of places) {
      const { system, index } = await topology.cluster.add();
      system.mount(new Service(topology.#clocks[index]!), { name: `service-${index}` });
    }
    return topology;
  }

  /** The service of one node, as another one has it. */
  async service(from: number, to: number): Promise<pul.ActorProxy<Service>> {
    const found = this.cluster.at(from).system.resolve(`service-${to}`, { timeoutMs: 15_000 });
    return (await this.cluster.run(found)).asType(Service);
  }

  /** What one node knows about another one. */
  member(from: number, of: number): pul.Member | undefined {
    const { nodeId } = this.cluster.at(of).system;
    return this.cluster.at(from).system.members().find((one) => one.nodeId === nodeId);
  }

  /** The nodes that have logged a death, once for each. */
  get deaths(): readonly number[] {
    return this.#log.filter(({ message }) => message === "member is dead").map(({ index }) =>
      index
    );
  }

  /** The warnings of a node other than deaths, each up to its advice. */
  warnings(of: number): readonly string[] {
    return this.#log.filter(({ index, level }) => index === of && level === "warn")
      .filter(({ message }) => message !== "member is dead")
      .map(({ message }) => message.split(/[,:]/)[0]!)
      .filter((text) => !text.startsWith("listening "));
  }

  /** Resets all connections, as a firewall that restarts does. */
  reset(): void {
    for (const connection of this.#connections.splice(0)) connection.abort();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.cluster[Symbol.asyncDispose]();
  }

  #configure(options: pul.InitOptions, index: number): pul.InitOptions {
    this.#clocks[index] = options.clock!;
    const at = (level: string) => (message: string) => this.#log.push({ index, level, message });
    return {
      ...options,
      addr: "0.0.0.0:7000",
      seeds: index === 0 ? [] : ["node-0:7000"],
      logger: { ...pul.silentLogger, info: at("info"), warn: at("warn") },
      transport: this.#transport(options.transport as Transport, index), // the cluster has set one
      ...this.#places[index]?.options,
    };
  }

  #transport(inner: Transport, index: number): Transport {
    const clock = this.#clocks[index]!;
    return {
      ...inner,
      listen: async (options) => {
        const accept = (connection: Connection) => options.accept(this.#translated(connection));
        const listener = await inner.listen({ ...options, address: `node-${index}:7000`, accept });
        return { ...listener, address: options.address };
      },
      dial: async (address, options) => {
        const to = this.#places.findIndex((place, at) =>
          !place.isClosed && [`${place.seenAs}:7000`, `node-${at}:7000`].includes(address)
        );
        await sleep(clock, to < 0 ? 3_600_000 : this.connectMs.get(index) ?? 0, options?.signal);
        const connection = await inner.dial(`node-${to}:7000`, options);
        this.#connections.push(connection);
        return heldUp(connection, clock, this.helloMs.get(index));
      },
    };
  }

  #translated(connection: Connection): Connection {
    const { seenAs } = this.#places[Number(/\d+/.exec(connection.remoteAddress))] ?? {};
    if (seenAs === undefined) return connection;
    const tapped = new TappedConnection(connection, {});
    return Object.defineProperty(tapped, "remoteAddress", { value: `${seenAs}:40000` });
  }
}

/** Delays the first write, after which a dialler waits for the answer. */
function heldUp(connection: Connection, clock: Clock, ms: number | undefined): Connection {
  if (ms === undefined) return connection;
  const tapped = new TappedConnection(connection, {});
  tapped.write = (hello) => {
    clock.setTimer(() => connection.write(hello), ms);
    tapped.write = (bytes, onTaken) => connection.write(bytes, onTaken);
    return true;
  };
  return tapped;
}
