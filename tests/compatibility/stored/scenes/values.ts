/** Instances of a declared class, URLs and values of `Temporal`, and runs that may not overlap. */

import assert from "node:assert/strict";
import type { StoredList, StoredMap } from "../../../../mod.ts";
import { pul } from "../../released/package.ts";
import type { Scene, Stage } from "../scene.ts";
import { assertCalls, byName, reach, statusOf, toJson, until } from "../scene.ts";
import { SOON_MS } from "../times.ts";

class Money {
  readonly cents: bigint;

  constructor(cents: bigint) {
    this.cents = cents;
  }
  toString(): string {
    return `${this.cents} cents`;
  }
}

pul.valueClass(Money, {
  name: "StoredMoney",
  toData: (money) => money.cents,
  fromData: (cents) => new Money(cents),
});

const VALUES = [
  new Money(250n),
  new URL("https://example.com/a?b=c"),
  Temporal.PlainDate.from("2020-02-29"),
  Temporal.ZonedDateTime.from("2020-06-01T14:00:00.000000001[Europe/Oslo]"),
];
/** They have one key, so each waits for the end of the one before it. */
const HOOKS = ["b", "c", "a"];

export function declare(stage: Stage): Scene {
  const { place, calls } = stage;

  class Wallet {
    state = { values: [] as unknown[] };
    list: StoredList<unknown> = pul.storedList();
    map: StoredMap<unknown> = pul.storedMap();

    /** Each key has the values in one place only. */
    async fill(): Promise<void> {
      const context = pul.context();
      if (context.key === "state") this.state.values = VALUES;
      if (context.key === "list") this.list.push(...VALUES);
      if (context.key === "map") this.map.set("all", VALUES);
      if (context.key !== "timer") return;
      await context.schedule<Wallet>("later", { afterMs: SOON_MS }).ring(VALUES);
    }
    ring(values: unknown[]): void {
      calls.push("ring");
      this.state.values = values;
    }
    async read(): Promise<unknown[]> {
      return [this.state.values, await this.list.slice(), await this.map.get("all") ?? []].flat();
    }
  }

  const wallets = pul.entity(Wallet, { ...place, name: "Wallet" });
  const hooks = pul.workflow("hook", async (run, argument: unknown) => {
    const result = await run.step("begin", () => calls.push(`begin ${run.id}`) && VALUES);
    const event = await run.waitFor("values");
    await run.waitFor("go");
    return [argument, result, event];
  }, { ...place, concurrency: { key: () => "repository", perKey: 1, overlap: "wait" } });

  return {
    exported: { wallets, hooks },

    async write() {
      for (const key of ["state", "list", "map", "timer"]) await wallets.at(key).fill();
      for (const id of HOOKS) {
        await hooks.at(id).start(VALUES);
        await hooks.at(id).send("values", VALUES);
        await reach(
          hooks.at(id),
          id === HOOKS[0] ? ({ waitingFor }) => waitingFor[0] === "go" : "queued",
        );
        await new Promise((resolve) => setTimeout(resolve, 5)); // so that their times differ
      }
    },

    read: async () => ({
      ...await byName(["state", "list", "map"], (key) => wallets.at(key).read()),
      ...await byName(HOOKS, (id) => statusOf(hooks.at(id))),
    }),

    async finish() {
      await until(() => calls.includes("ring"));
      assert.deepEqual(toJson(await wallets.at("timer").read()), toJson(VALUES));
      assertCalls(stage, ["ring"]);
      for (const id of HOOKS) await hooks.at(id).send("go");
      for (const id of HOOKS) {
        assert.deepEqual(toJson(await hooks.at(id).result()), toJson([VALUES, VALUES, VALUES]));
      }
      assert.deepEqual(calls, ["ring", "begin c", "begin a"]);
    },
  };
}
