/** A program that calls entities, runs and queues without a pause. Any version can run it. */

import type { ActorSystem } from "../../mod.ts";
import { readAll } from "../queue/read_all.ts";
import { pul, startSystem } from "../compatibility/released/package.ts";

export interface RollingHost {
  readonly system: ActorSystem;
  count(): number;
  stop(): Promise<{ confirmed: string[]; failures: string[] }>;
  leave(): Promise<void>;
  /** The lines of all logs, and the ids of all jobs. */
  stored(): Promise<unknown[][]>;
}

export async function start(url: string, seeds: string[]): Promise<RollingHost> {
  const system = await startSystem({ seeds, limits: { shutdownTimeoutMs: 60_000 } });
  const storage = { backend: "postgres", backendOptions: { url } } as const;
  class Log {
    lines = pul.storedList<string>();
    add(line: string) {
      this.lines.push(line);
    }
    all() {
      return this.lines.slice(0);
    }
  }
  const Logs = pul.entity(Log, { ...storage, system });
  const Echo = pul.workflow("echo", (run, id: string) => run.step("echo", () => id), {
    ...storage,
    system,
  });
  const jobs = await system.queue.write("jobs", storage);
  await system.queue.work("jobs", () => {}, storage);
  const confirmed: string[] = [];
  const failures: string[] = [];
  let isStopped = false;
  const loop = (async () => {
    for (let n = 0; !isStopped; n++) {
      const id = `${system.nodeId} ${n}`;
      try {
        await Logs.at(`${n % 8}`).add(id);
        await Echo.at(id).start(id);
        await Echo.at(id).result();
        await jobs.put({ id }, { jobId: id });
        confirmed.push(id);
      } catch (error) {
        failures.push(`${error}`);
      }
    }
  })();
  return {
    system,
    count: () => confirmed.length + failures.length,
    async stop() {
      isStopped = true;
      await loop;
      return { confirmed, failures };
    },
    leave: () => system.shutdown(),
    async stored() {
      const lines = await Promise.all([0, 1, 2, 3, 4, 5, 6, 7].map((n) => Logs.at(`${n}`).all()));
      const records = await readAll(await system.queue.read("jobs"));
      return [lines.flat().sort(), records.map(({ id }) => id).sort()];
    },
  };
}
