/** A member that visitors use. Today and the releases run this same file. */

import type { ActorProxy, ActorSystem, InitOptions } from "../../../mod.ts";
import { pul, startSystem } from "./package.ts";

/** What tests let the node do. */
export interface VisitedHost {
  readonly system: ActorSystem;
  /** Creates a queue with one record. */
  fill(queue: string): Promise<void>;
  /** The status of the member at an address. */
  statusAt(addr: string): string | undefined;
}

/** An actor that calls the proxies which it is given. */
export class Porter {
  node(): string {
    return pul.context().system.nodeId;
  }

  async ask(other: ActorProxy<Porter>): Promise<string> {
    return await other.node();
  }
}

/** An entity that counts its calls. */
export class Visits {
  count = 0;

  add(): number {
    return ++this.count;
  }
}

/** What `startNode` calls. */
export async function start(options: InitOptions): Promise<VisitedHost> {
  const system = await startSystem(options);
  pul.entity(Visits, { system });
  await pul.remote(Porter).spawn({ name: "porter", system });
  return {
    system,
    statusAt: (addr) => system.members().find((member) => member.addr === addr)?.status,
    async fill(queue) {
      await using writer = await system.queue.write(queue, { numBuckets: 1 });
      await writer.put({ id: 1 });
    },
  };
}
