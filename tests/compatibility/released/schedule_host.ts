/**
 * A node of `schedules_test.ts`. Its scheduled runs stay open until they get the event "go".
 *
 * @module
 */

import type { ActorSystem, WorkflowSchedule } from "../../../mod.ts";
import { pul, startSystem } from "./package.ts";

/** What `startNode` calls. */
export async function start(storagePath: string, seeds: string[]): Promise<ScheduleHost> {
  const warnings: string[] = [];
  const warn = (message: string, fields?: Record<string, unknown>) =>
    void warnings.push(`${message}: ${fields?.error}`);
  const system = await startSystem({ seeds, logger: { ...pul.silentLogger, warn } });
  return new ScheduleHost(system, storagePath, warnings);
}

/** One node, and what tests let it do. */
export class ScheduleHost {
  readonly system: ActorSystem;
  readonly #storagePath: string;
  readonly #warnings: string[];

  constructor(system: ActorSystem, storagePath: string, warnings: string[]) {
    this.system = system;
    this.#storagePath = storagePath;
    this.#warnings = warnings;
  }

  declare(names: string[], schedule: WorkflowSchedule): void {
    const options = { system: this.system, storagePath: this.#storagePath, schedule };
    for (const name of names) pul.workflow(name, (run) => run.waitFor("go"), options);
  }

  async ids(name: string): Promise<string[]> {
    const keys = await Array.fromAsync(pul.workflow(name).keys({ system: this.system }));
    return keys.map(String).sort();
  }

  async finish(name: string, id: string): Promise<void> {
    await pul.workflow(name).at(id, { system: this.system }).send("go");
  }

  warnings(): string[] {
    return this.#warnings;
  }

  leave(): Promise<void> {
    return this.system.shutdown();
  }
}
