/** Entities with plain states and timers, whose class gains a field today. */

import assert from "node:assert/strict";
import { pul } from "../../released/package.ts";
import { assertCalls, type Scene, type Stage, until, VALUE } from "../scene.ts";
import { MONTH_MS, SOON_MS } from "../times.ts";

const KEYS = ["ann", "ü/1.* >", ["tenant", "bob"]];

export function declare(stage: Stage): Scene {
  const isToday = stage.node === "today";

  class Account {
    state: { entries: unknown[]; trial?: true; limit?: number } = {
      entries: [],
      trial: true,
      ...isToday && { limit: 5 },
    };

    add(entry: unknown): void {
      this.state.entries.push(entry);
      delete this.state.trial;
    }
    refuse(): never {
      this.state.entries.push("undone");
      throw new pul.PulsingBusinessError(402, "no");
    }
    async remind(name: string, when: { afterMs: number; everyMs?: number }): Promise<void> {
      await pul.context().schedule<Account>(name, when).ring(name, VALUE);
    }
    ring(name: string, value: unknown): void {
      stage.calls.push(`${pul.context().key} ${name}`);
      this.state.entries.push(value);
    }
    read() {
      const all = stage.node === "today" || stage.has("0.2.0") ? pul.context().timers() : [];
      const timers = all.map(({ name, method, dueAt, everyMs }) => {
        return { name, method, dueAt, everyMs };
      });
      return { ...this.state, timers };
    }
  }

  const accounts = pul.entity(Account, {
    ...stage.place,
    name: "Account",
    version: 3,
    migrate: () => assert.fail("the stored version is lost"),
  });

  return {
    async write() {
      for (const key of KEYS) {
        await accounts.at(key).add(key);
        await accounts.at(key).add(VALUE);
        await assert.rejects(accounts.at(key).refuse());
        await accounts.at(key).remind("later", { afterMs: MONTH_MS, everyMs: MONTH_MS });
      }
      await accounts.at("once").remind("soon", { afterMs: SOON_MS });
      await accounts.at("monthly").remind("soon", { afterMs: SOON_MS, everyMs: MONTH_MS });
    },

    read: () =>
      Promise.all(KEYS.map(async (key) => {
        const { entries, timers } = await accounts.at(key).read();
        return { entries, timers: stage.has("0.2.0") ? timers : undefined };
      })),

    async finish() {
      await until(() => stage.calls.length >= 2); // no call wakes these entities
      for (const [key, timerCount] of [["once", 0], ["monthly", 1]] as const) {
        const { entries, timers } = await accounts.at(key).read();
        assert.deepEqual([entries, timers.length], [[VALUE], timerCount]);
      }
      // A record lists its fields since 0.2.0. Without that, a new one looks like a deleted one.
      const { trial, limit, timers } = await accounts.at("ann").read();
      assert.deepEqual(timers.map(({ name, everyMs }) => [name, everyMs]), [["later", MONTH_MS]]);
      assert.deepEqual([trial, limit], [undefined, stage.has("0.2.0") ? 5 : undefined]);
      await accounts.at("ann").add("today");
      await accounts.at(KEYS[2]!).$delete();
      const keys = new Set(await Array.fromAsync(accounts.keys()));
      assert.deepEqual(keys, new Set([...KEYS.slice(0, 2), "once", "monthly"]));
      assertCalls(stage, ["once soon", "monthly soon"]);
    },
  };
}
