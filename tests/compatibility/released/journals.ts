/**
 * A class that uses collections and cron where its package has them.
 *
 * @module
 */

import type { ActorSystem } from "../../../mod.ts";
import { pul } from "./package.ts";
import type { Storage } from "./stateful_host.ts";

/** With so many keys, both nodes own some. */
const KEYS = Array.from({ length: 48 }, (_, n) => `${n}`);

class Journal {
  state = { visits: 0 };
  pages = "storedList" in pul ? pul.storedList<string>() : undefined;

  visit(): number {
    return ++this.state.visits;
  }
  /** A third of the keys get a few items, a third more than fit into a message, and a third cron. */
  async grow(): Promise<string> {
    if (this.pages === undefined) return "released";
    const kind = Number(pul.context().key) % 3;
    if (kind === 0) await pul.context().schedule<Journal>("t", { cron: "0 0 1 1 *" }).visit();
    else this.pages.push(...kind === 1 ? ["a", "b"] : Array(20).fill("x".repeat(4_000)));
    return "grown";
  }
  async read(): Promise<string> {
    const pages = await this.pages?.slice() ?? [];
    return `${pages.length} pages, ${pul.context().timers().length} timers`;
  }
}

/** Calls a method of every key, and returns the answers and errors as texts. */
export type CallAll = (
  method: "visit" | "grow" | "read" | "$delete",
  timeoutMs: number,
) => Promise<string[]>;

/** Declares the class on a node. */
export function hostJournals(system: ActorSystem, storage: Storage): CallAll {
  const journals = pul.entity(Journal, { ...storage, name: "Journal", system });
  return (method, timeoutMs) =>
    Promise.all(
      KEYS.map((key) => journals.at(key).$with({ timeoutMs })[method]().then(String, String)),
    );
}
