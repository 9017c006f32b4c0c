/** A PostgreSQL server, with or without PgBouncer in front of it, and their faults. */

import { sleep, systemClock } from "../../lib/base/platform/clock.ts";
import { eventually } from "../harness.ts";
import { Endpoint } from "./endpoint.ts";
import { PgBouncerProcess, PostgresProcess } from "./server.ts";

/** How long everything runs between two faults. */
const CALM_MS = 2_500;
const DOWN_MS = 500;
/** Longer than a client waits for an answer. */
const FREEZE_MS = 11_000;

/** What the checks choose with their flags. */
export interface SetupChoice {
  readonly pgbouncer?: boolean | undefined;
  readonly failover?: boolean | undefined;
}

/** Starts the servers of a check. */
export function startSetup(choice: SetupChoice): Promise<PostgresSetup | FailoverSetup> {
  return choice.failover ? FailoverSetup.start() : PostgresSetup.start(choice);
}

/** A primary behind an endpoint. Its one fault is a failover to a synchronous standby. */
class FailoverSetup implements AsyncDisposable {
  readonly #endpoint: Endpoint;
  #primary: PostgresProcess;

  constructor(primary: PostgresProcess, endpoint: Endpoint) {
    this.#primary = primary;
    this.#endpoint = endpoint;
  }

  static async start(): Promise<FailoverSetup> {
    const primary = await PostgresProcess.start();
    return new FailoverSetup(primary, await Endpoint.to(primary));
  }

  get backendOptions(): { url: string } {
    return { url: this.#endpoint.url };
  }

  async rollFaults(signal: AbortSignal, onFault: (name: string) => void): Promise<void> {
    while (!signal.aborted) {
      await using old = this.#primary;
      const standby = await old.standby();
      this.#primary = standby;
      await old.waitForStandby("always");
      const inSync = "SELECT FROM pg_stat_replication WHERE sync_state = 'sync'";
      await eventually(async () => (await old.sql(inSync)).length > 0, { timeoutMs: 120_000 });
      await old.sql("CREATE TABLE caught_up ()", "DROP TABLE caught_up");
      await sleep(systemClock, CALM_MS, signal).catch(() => {}); // it ends early
      onFault("failover of PostgreSQL");
      await old.kill();
      this.#endpoint.leadTo(standby);
      await standby.psql("SELECT pg_promote()");
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#endpoint[Symbol.asyncDispose]();
    await this.#primary[Symbol.asyncDispose]();
  }
}

export class PostgresSetup implements AsyncDisposable {
  readonly server: PostgresProcess;
  readonly bouncer: PgBouncerProcess | undefined;

  constructor(server: PostgresProcess, bouncer: PgBouncerProcess | undefined) {
    this.server = server;
    this.bouncer = bouncer;
  }

  static async start({ pgbouncer }: SetupChoice): Promise<PostgresSetup> {
    // With this default a kill would lose commits, unless the backend overrides it.
    const server = await PostgresProcess.start({ synchronous_commit: "off" });
    try {
      return new PostgresSetup(
        server,
        pgbouncer ? await PgBouncerProcess.start(server) : undefined,
      );
    } catch (error) {
      await server[Symbol.asyncDispose]();
      throw error;
    }
  }

  get backendOptions(): { url: string } {
    return { url: (this.bouncer ?? this.server).url };
  }

  /** Inflicts one fault after the other. It returns after the signal, when everything runs again. */
  async rollFaults(signal: AbortSignal, onFault: (name: string) => void): Promise<void> {
    const { server, bouncer } = this;
    const pause = (ms: number) => sleep(systemClock, ms, signal).catch(() => {}); // it ends early
    const down = (one: { restart(): Promise<void> }) => pause(DOWN_MS).then(() => one.restart());
    const faults = Object.entries({
      "kill -9 PostgreSQL": () => server.kill().then(() => down(server)),
      "restart PostgreSQL": () => server.stop().then(() => down(server)),
      ...bouncer && { "kill -9 PgBouncer": () => bouncer.kill().then(() => down(bouncer)) },
      "end all sessions": () => server.endSessions(),
      "freeze PostgreSQL": () => (server.freeze(), pause(FREEZE_MS).then(() => server.thaw())),
    });
    for (let turn = 0; await pause(CALM_MS), !signal.aborted; turn++) {
      const [name, inflict] = faults[turn % faults.length]!;
      onFault(name);
      await inflict();
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.bouncer?.[Symbol.asyncDispose]();
    await this.server[Symbol.asyncDispose]();
  }
}
