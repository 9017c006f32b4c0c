/** Three real NATS servers that form one JetStream cluster on the loopback, and their faults. */

import type { JetStreamManager, StreamInfo } from "@nats-io/jetstream";
import { NatsClient } from "../../lib/databases/nats/client.ts";
import { natsOptions } from "../../lib/databases/nats/options.ts";
import { sleep, systemClock } from "../../lib/base/platform/clock.ts";
import { freePort } from "../transports/loopback.ts";
import { NatsProcess } from "./nats_server.ts";

const SIZE = 3;
const HEALTHY_WITHIN_MS = 90_000;
const POLL_MS = 200;
/** An empty stream. The cluster has formed when it can be created. */
const PROBE = "ready";
/** How long all servers run between two faults. */
const CALM_MS = 2_000;

/** What happens to one server. A `"restart"` is a clean shutdown. */
export interface NatsFault {
  readonly kind: "kill" | "freeze" | "restart";
  /** Its index in {@link NatsCluster.servers}. */
  readonly server: number;
  readonly lastsMs: number;
}

/** A freeze outlasts the election of new leaders, so the former leader comes back outdated. */
const FAULTS: readonly Omit<NatsFault, "server">[] = [
  { kind: "kill", lastsMs: 5_000 },
  { kind: "freeze", lastsMs: 10_000 },
  { kind: "restart", lastsMs: 1_000 },
];

/** The servers. Their records end with them. */
export class NatsCluster implements AsyncDisposable {
  readonly servers: NatsProcess[] = [];

  /**
   * Starts the servers, and waits until they can store a stream with three replicas.
   *
   * @param program Another `nats-server` than the installed one.
   */
  static async start(program?: string): Promise<NatsCluster> {
    const cluster = new NatsCluster();
    try {
      await cluster.#start(program);
      return cluster;
    } catch (error) {
      await cluster[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** Options for the backend "nats" that keep everything on all servers. */
  get backendOptions(): { servers: string[]; replicas: number } {
    return { servers: this.servers.map(({ address }) => address), replicas: SIZE };
  }

  /** The server that leads a stream. Waits until there is one. */
  leaderOf(stream: string): Promise<NatsProcess> {
    return this.#until(`a leader of ${stream}`, async ({ streams }) => {
      const { cluster } = await streams.info(stream);
      return this.servers.find((_, index) => cluster?.leader === `s${index}`);
    });
  }

  /**
   * Waits until every stream has had a leader, and each replica has caught up with it.
   *
   * They need not do so at the same moment: while clients write, some replica is always behind.
   */
  async healthy(): Promise<void> {
    const caughtUp = new Map<string, Set<string>>();
    await this.#until("all replicas catch up", async ({ streams }) => {
      for await (const name of streams.names()) {
        if (name === PROBE) continue;
        const info = await streams.info(name);
        const seen = new Set([...caughtUp.get(name) ?? [], ...currentServers(info)]);
        caughtUp.set(name, seen);
        if (!info.cluster?.leader || seen.size < info.config.num_replicas) {
          throw new Error(`${name}: ${JSON.stringify(info.cluster)}`);
        }
      }
      return true;
    });
  }

  /** Has another server lead a stream. */
  async stepDown(stream: string): Promise<void> {
    await this.#until(`the leader of ${stream} step down`, async (_, { connection }) => {
      const answer = await connection.request(`$JS.API.STREAM.LEADER.STEPDOWN.${stream}`);
      return answer.json<{ success?: true }>().success;
    });
    await this.healthy();
  }

  /** Runs one fault, brings the server back, and waits until the cluster is healthy. */
  async inflict({ kind, server, lastsMs }: NatsFault, signal?: AbortSignal): Promise<void> {
    const victim = this.servers[server]!;
    await victim.signal(({ kill: "SIGKILL", freeze: "SIGSTOP", restart: "SIGINT" } as const)[kind]);
    await sleep(systemClock, lastsMs, signal).catch(() => {}); // the fault ends early
    await (kind === "freeze" ? victim.signal("SIGCONT") : victim.restart());
    await this.healthy();
  }

  /**
   * Kills, freezes and restarts one server after the other. In time, each gets every fault.
   *
   * @param only Leaves out the faults of the other kinds.
   * @returns After the signal has aborted, when the cluster is healthy.
   */
  async rollFaults(
    signal: AbortSignal,
    onFault?: (fault: NatsFault) => void,
    only?: NatsFault["kind"],
  ): Promise<void> {
    const faults = FAULTS.filter(({ kind }) => only === undefined || kind === only);
    for (let turn = 0;; turn++) {
      await sleep(systemClock, CALM_MS, signal).catch(() => {}); // the run is over
      if (signal.aborted) return;
      const server = (turn + Math.floor(turn / SIZE)) % SIZE;
      const fault = { ...faults[turn % faults.length]!, server };
      onFault?.(fault);
      await this.inflict(fault, signal);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.servers.map((server) => server[Symbol.asyncDispose]()));
  }

  async #start(program?: string): Promise<void> {
    const distinct = new Set<number>();
    while (distinct.size < 2 * SIZE) distinct.add(await freePort());
    const ports = [...distinct];
    const routes = ports.slice(SIZE).map((port) => `"nats://127.0.0.1:${port}"`);
    for (let index = 0; index < SIZE; index++) {
      const config = `server_name: s${index}
        cluster { name: test, listen: "127.0.0.1:${ports[SIZE + index]}", routes: [${routes}] }`;
      this.servers.push(await NatsProcess.start(["-js"], config, ports[index], program));
    }
    await this.#until("the cluster form", ({ streams }) => {
      return streams.add({ name: PROBE, num_replicas: SIZE });
    });
  }

  async #until<T>(
    what: string,
    look: (manager: JetStreamManager, client: NatsClient) => Promise<T | undefined>,
  ): Promise<T> {
    const deadline = systemClock.now() + HEALTHY_WITHIN_MS;
    const options = natsOptions({ ...this.backendOptions, requestTimeoutMs: 1_000 });
    let client: NatsClient | undefined;
    const lookOnce = async () =>
      look((client ??= await NatsClient.connect(options, systemClock)).manager, client);
    let cause: unknown;
    try {
      while (systemClock.now() < deadline) {
        const found = await lookOnce().catch((error) => void (cause = error));
        if (found !== undefined) return found;
        await sleep(systemClock, POLL_MS);
      }
    } finally {
      await client?.close();
    }
    const logs = this.servers.map(({ log }) => log.slice(-2_000)).join("\n");
    throw new Error(`Cannot see ${what}: the servers have logged\n${logs}`, { cause });
  }
}

function currentServers({ cluster }: StreamInfo): string[] {
  const { leader, replicas = [] } = cluster ?? {};
  return leader ? [leader, ...replicas.flatMap(({ name, current }) => current ? [name] : [])] : [];
}
