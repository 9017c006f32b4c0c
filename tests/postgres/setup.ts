/** A PostgreSQL server, with or without PgBouncer in front of it, and their faults. */

import { sleep, systemClock } from "../../lib/world/clock.ts";
import { PgBouncerProcess, PostgresProcess } from "./server.ts";

/** How long everything runs between two faults. */
const CALM_MS = 2_500;
const DOWN_MS = 500;
/** Longer than a client waits for an answer. */
const FREEZE_MS = 11_000;

export class PostgresSetup implements AsyncDisposable {
  readonly server: PostgresProcess;
  readonly bouncer: PgBouncerProcess | undefined;

  constructor(server: PostgresProcess, bouncer: PgBouncerProcess | undefined) {
    this.server = server;
    this.bouncer = bouncer;
  }

  static async start({ pgbouncer }: { pgbouncer?: boolean | undefined }): Promise<PostgresSetup> {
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
