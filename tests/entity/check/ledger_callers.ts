/** Load on ledgers. */

import * as pul from "../../../mod.ts";
import type { InspectedEntity } from "../../../lib/services/entity/protocol.ts";
import { Callers } from "./callers.ts";
import { type Ledger, type Sight, WITNESS } from "./ledger.ts";
import { type Call, type Outcome, violationsOf } from "./ledger_rules.ts";

/**
 * The open calls of one caller to the witness, which all `forward` calls wait for. It takes one write
 * at a time, so without this bound writes of 150 ms make calls time out although no node restarts.
 */
const MAX_FORWARDS = 8;

const METHODS = ["append", "append", "read", "read", "refuse", "remind", "forward"] as const;

export class LedgerCallers extends Callers<Call["method"], Sight> {
  /** What the storage has taken, if that can be seen. */
  writes: NonNullable<Outcome["writes"]> = [];
  /** The open `forward` calls of each caller. */
  readonly #forwards: Set<Call>[] = [];

  /** Reads the storage. No entity wakes, so this cannot make up for a timer that was missed. */
  async violations(system: pul.ActorSystem): Promise<string[]> {
    const host = (await system.resolve("system/entities/Ledger")).asAny();
    const stored = await Promise.all([...this.keys, WITNESS].map(async (key) => {
      const found: InspectedEntity | undefined = await host.inspect(key);
      return [key, (found?.state as Ledger["state"] | undefined)?.entries ?? []] as const;
    }));
    return violationsOf({ calls: this.calls, stored: new Map(stored), writes: this.writes });
  }

  draw(caller: number): Call["method"] {
    const [drawn, { size }] = [this.draws.pick(METHODS), this.#forwards[caller] ??= new Set()];
    return drawn === "forward" && size >= MAX_FORWARDS ? "read" : drawn;
  }

  async send(call: Call, system: pul.ActorSystem): Promise<Sight> {
    const { id, caller, key, method } = call;
    const ledger = pul.entity<typeof Ledger>("Ledger").at(key, { system });
    if (method === "forward") this.#forwards[caller]!.add(call);
    try {
      return await ledger.$with({ timeoutMs: this.deadlineMs })[method](id);
    } finally {
      this.#forwards[caller]!.delete(call);
    }
  }
}
