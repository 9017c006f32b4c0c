/** Nodes in this process that store in PostgreSQL, with what they log. */

import { type LogEntry, loggerOf } from "../../lib/base/platform/logger.ts";
import * as pul from "../../mod.ts";
import { eventually } from "../harness.ts";

/** The deadline of a wait that only the speed of the machine decides. */
export const PATIENT = { timeoutMs: 120_000 };

export class Counter {
  state = { count: 0 };
  add(): number {
    return ++this.state.count;
  }
  get(): number {
    return this.state.count;
  }
}

type Storage = { readonly backend: "postgres"; readonly backendOptions: Record<string, unknown> };

/** The options of a storage. */
export function storageAt(url: string, others: object = {}): Storage {
  return { backend: "postgres", backendOptions: { url, ...others } };
}

/** Starts nodes, and shuts them all down. */
export class Nodes implements AsyncDisposable {
  readonly logged: LogEntry[] = [];
  readonly #systems: pul.ActorSystem[] = [];

  async start(options: pul.InitOptions = {}): Promise<pul.ActorSystem> {
    const logger = loggerOf((entry) => this.logged.push(entry));
    const patient = { gossip: "wan", joinTimeoutMs: PATIENT.timeoutMs } as const;
    const system = await pul.actorSystem({
      storage: "memory",
      addr: "127.0.0.1:0",
      logger,
      ...patient,
      ...options,
    });
    this.#systems.push(system);
    return system;
  }

  /** Starts a node that joins the first one. */
  join(): Promise<pul.ActorSystem> {
    return this.start({ seeds: [this.#systems[0]!.addr!] });
  }

  /** The warnings whose message matches. */
  warnings(pattern: RegExp): LogEntry[] {
    return this.logged.filter(({ level, message }) => level === "warn" && pattern.test(message));
  }

  async untilWarned(pattern: RegExp): Promise<void> {
    await eventually(() => this.warnings(pattern).length > 0, { ...PATIENT, what: `${pattern}` });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#systems.map((system) => system.shutdown()));
  }
}

/** Repeats work until it succeeds, as a program does over a failover. */
export async function persist<T>(work: () => Promise<T>): Promise<T> {
  const tried = () => work().then((value) => ({ value }), () => undefined);
  return (await eventually(tried, { ...PATIENT, what: `${work}` }))!.value;
}
