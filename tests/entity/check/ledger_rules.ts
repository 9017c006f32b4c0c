/** What must hold of entities, whatever has happened to their nodes. */

import type { Call as AnyCall } from "./callers.ts";
import type { Ledger, Sight } from "./ledger.ts";

export type Call = AnyCall<Exclude<keyof Ledger, "state">, Sight>;

/** A run after its end, when all timers have had their time. */
export interface Outcome {
  readonly calls: readonly Call[];
  /** The stored entries of each key. */
  readonly stored: ReadonlyMap<string, readonly string[]>;
  /** The entries of every write that the storage took, if they can be seen. */
  readonly writes?: readonly { readonly key: string; readonly entries: readonly string[] }[];
}

/** The promises. Each yields what breaks it. */
const RULES = {
  *"the stored state shows every answer"({ calls, stored }: Outcome) {
    for (const { id, key, answer } of calls) {
      const entry = answer && stored.get(key)?.[answer.length - 1];
      if (entry !== answer?.last) yield `${id} saw ${answer?.last} where ${key} has ${entry}`;
    }
  },

  *"no two writers both stored"({ calls, writes = [] }: Outcome) {
    const places = new Map<string, string>();
    for (const { key, answer } of calls) {
      if (answer?.last === undefined) continue;
      const place = `place ${answer.length} of ${key}`, first = places.get(place) ?? answer.last;
      if (first !== answer.last) yield `${first} and ${answer.last} both got ${place}`;
      places.set(place, first);
    }
    const last = new Map<string, readonly string[]>();
    for (const { key, entries } of writes) {
      const lost = last.get(key)?.find((entry, index) => entries[index] !== entry);
      if (lost !== undefined) yield `a write to ${key} has overwritten ${lost}`;
      last.set(key, entries);
    }
  },

  *"a call sees all that was answered before it began"({ calls }: Outcome) {
    const answered = calls.filter(({ answer }) => answer !== undefined);
    const ends = answered.toSorted((one, other) => other.ended! - one.ended!);
    const longest = new Map<string, number>();
    for (const { id, key, began, answer } of answered) {
      while (ends.at(-1)!.ended! < began) {
        const { key, answer } = ends.pop()!;
        longest.set(key, Math.max(longest.get(key) ?? 0, answer!.length));
      }
      const least = longest.get(key) ?? 0;
      if (answer!.length < least) yield `${id} saw ${answer!.length} of ${least} entries of ${key}`;
    }
  },

  *"the calls of one caller keep their order"({ calls }: Outcome) {
    const seen = new Map<string, number>();
    for (const { id, caller, key, answer } of calls) {
      if (answer === undefined) continue;
      if (answer.length < (seen.get(`${caller} ${key}`) ?? 0)) yield `${id} has overtaken a call`;
      seen.set(`${caller} ${key}`, answer.length);
    }
  },

  *"nothing is stored twice"({ stored }: Outcome) {
    const seen = new Set<string>();
    for (const entry of [...stored.values()].flat()) {
      if (seen.has(entry)) yield entry;
      seen.add(entry);
    }
  },

  *"a call that throws is undone"({ calls }: Outcome, all: ReadonlySet<string>) {
    for (const { id, method } of calls) if (method === "refuse" && all.has(id)) yield id;
  },

  *"no message leaves before its write"({ calls }: Outcome, all: ReadonlySet<string>) {
    for (const { id } of calls) if (all.has(`${id} heard`) && !all.has(id)) yield id;
  },

  *"every stored timer ran, and no other"({ calls }: Outcome, all: ReadonlySet<string>) {
    for (const { id, method } of calls) {
      if (method === "remind" && all.has(id) !== all.has(`${id} rang`)) yield id;
    }
  },
};

/** All broken promises, each as `<promise>: <evidence>`. */
export function violationsOf(outcome: Outcome): string[] {
  const all = new Set([...outcome.stored.values()].flat());
  return Object.entries(RULES).flatMap(([promise, rule]) =>
    [...rule(outcome, all)].map((evidence) => `${promise}: ${evidence}`)
  );
}
