/** What the tests of visitors run on their members, and use from their visitors. */

import * as pul from "../../mod.ts";

/** Answers with the node that it runs on, and calls or watches the actors that it is given. */
export class Clerk {
  readonly #ends: string[] = [];

  node(): string {
    return pul.context().system.nodeId;
  }

  *count(to: number): Generator<number> {
    for (let n = 1; n <= to; n++) yield n;
  }

  async ask(other: pul.ActorProxy<Clerk>): Promise<string> {
    return await other.node();
  }

  /** Hands a proxy to a third actor, which calls it. */
  async passOn(other: pul.ActorProxy<Clerk>, to: pul.ActorProxy<Clerk>): Promise<string> {
    return await to.ask(other);
  }

  watch(other: pul.ActorProxy<Clerk>): void {
    pul.context().watch(other);
  }

  onTerminated({ reason }: pul.Terminated): void {
    this.#ends.push(reason);
  }

  ends(): readonly string[] {
    return this.#ends;
  }

  members(): readonly string[] {
    return pul.context().system.members().map(({ nodeId }) => nodeId);
  }

  /** Creates a queue, and returns the node on which a job worker of this thread ran its job. */
  async work(queue: string): Promise<string> {
    const { system } = pul.context();
    const done = Promise.withResolvers<string>();
    await using writer = await system.queue.write(queue);
    await using _worker = await system.queue.work(queue, () => done.resolve(system.nodeId));
    await writer.put({ id: 1 });
    return await done.promise;
  }
}

export const Clerks: pul.RemoteClass<typeof Clerk> = pul.remote(Clerk, {
  name: "VisitedClerk",
  module: import.meta.url,
});

/** An entity that counts its calls. */
export class Tally {
  count = 0;

  add(): { count: number; nodeId: string } {
    this.count++;
    return { count: this.count, nodeId: pul.context().system.nodeId };
  }
}
