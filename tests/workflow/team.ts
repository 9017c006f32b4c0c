/** A simulated cluster with several workflows. Node 0 only calls, and the others host. */

import * as pul from "../../mod.ts";
import { TestCluster, type TestClusterOptions } from "../../lib/testing/mod.ts";
import type { Body } from "./rig.ts";

/** The code of a workflow, its options, and the only node that hosts it. */
// deno-lint-ignore no-explicit-any -- each test has its own arguments
export type Member = Body | { body: Body; on?: number } & pul.WorkflowOptions<any[]>;

export const Kid: pul.Workflows = pul.workflow("kid");

export class Team implements AsyncDisposable {
  cluster!: TestCluster;
  /** The workflows that nodes get when they start. */
  members: Record<string, Member>;
  readonly warnings: string[] = [];

  constructor(members: Record<string, Member>) {
    this.members = members;
  }

  static async start(
    members: Record<string, Member>,
    { hosts = 1, ...init }: TestClusterOptions & { hosts?: number } = {},
  ): Promise<Team> {
    const team = new Team(members);
    const warn = (message: string, fields?: pul.LogFields) => {
      if (fields?.entity) team.warnings.push(message);
    };
    team.cluster = await TestCluster.start(1 + hosts, {
      logger: { ...pul.silentLogger, warn },
      onStart({ index, system }) {
        for (const [name, member] of Object.entries(team.members)) {
          const { body, on = index, ...options } = "body" in member ? member : { body: member };
          if (index > 0 && on === index) pul.workflow(name, body, { ...options, system });
        }
      },
      ...init,
    });
    await team.cluster.advance(1_000);
    return team;
  }

  at(workflow: string, id: pul.EntityKey = "r"): pul.WorkflowRun {
    return pul.workflow(workflow).at(id, { system: this.cluster.at(0).system });
  }

  /** A child of the run "r". */
  kid(...steps: string[]): pul.WorkflowRun {
    return this.at("kid", ["r", ...steps]);
  }

  async started(
    workflow: string,
    id: pul.EntityKey = "r",
    ...args: unknown[]
  ): Promise<pul.WorkflowRun> {
    await this.at(workflow, id).start(...args);
    return this.at(workflow, id);
  }

  async until(run: pul.WorkflowRun, state: pul.RunState): Promise<pul.RunStatus> {
    await this.cluster.until(async () => (await run.status()).state === state, { stepMs: 50 });
    return await run.status();
  }

  /** The runs of a workflow that its only host has in memory. */
  async awake(workflow: string): Promise<number> {
    const host = await this.cluster.at(0).system.resolve(`system/entities/workflow-${workflow}`);
    return Object(await host.asAny().stats!()).awake;
  }

  async crash(index = 1): Promise<void> {
    this.cluster.kill(index);
    await this.cluster.restart(index);
    await this.cluster.advance(20_000);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.cluster[Symbol.asyncDispose]();
  }
}

export async function stateOf(run: pul.WorkflowRun): Promise<pul.RunState> {
  return (await run.status()).state;
}
