/** What must hold of collections, deletes and read-only calls, whatever has happened to the nodes. */

import * as pul from "../../../mod.ts";
import type { Call as AnyCall } from "./callers.ts";
import { applyLast, type Journal, READ_ONLY, type Sight } from "./journal.ts";

export type Method = Exclude<keyof Journal, "state" | "lines" | "notes" | "log"> | "$delete";
export type Call = AnyCall<Method, Sight>;
type Answered = Call & { readonly answer: Sight; readonly ended: number };

/** The calls of one key. The last one has read it after all others, and after the timers' time. */
interface History {
  readonly calls: readonly Call[];
  /** The calls that have seen the entity at one moment. */
  readonly seers: readonly Answered[];
  /** The longest state that was seen of each life. */
  readonly lives: ReadonlyMap<string, readonly string[]>;
}

/** The promises. Each yields what breaks it. */
const RULES = {
  *"collections are stored with the state"({ seers }: History) {
    for (const { id, answer: { ids, later = ids, lines, notes } } of seers) {
      if (lines === undefined || (ids.length > 0 && ids[0] !== later[0])) continue;
      // Other calls may store between the reads of a read-only call.
      const moments = Array.from(
        { length: later.length - ids.length + 1 },
        (_, more) => collectionsOf(later.slice(0, ids.length + more)),
      );
      if (!moments.some((one) => `${one.lines}` === `${lines}`)) yield `${id} saw lines ${lines}`;
      if (!moments.some((one) => `${one.notes}` === `${notes}`)) yield `${id} saw notes ${notes}`;
    }
  },

  *"no two writers both stored"({ calls, lives }: History) {
    for (const { id, method, answer } of calls) {
      for (const ids of [answer?.ids ?? [], answer?.later ?? []]) {
        const longest = lives.get(ids[0]!) ?? [];
        const at = ids.findIndex((one, at) => one !== longest[at]);
        if (at >= 0) yield `${id} (${method}) saw ${ids[at]} where another saw ${longest[at]}`;
      }
    }
  },

  *"a call sees all that was answered before it began"({ seers }: History) {
    for (const [one, next] of pairsInOrder(seers)) {
      const [before, { ids }] = [one.answer.ids, next.answer];
      if (ids[0] !== before[0] || ids.length >= before.length) continue;
      yield `${next.id} saw ${ids.length} ids after ${one.id} saw ${before.length}`;
    }
  },

  *"a call sees its own change"({ seers }: History) {
    for (const { id, method, answer } of seers) {
      if (method !== "read" && method !== "look" && !answer.ids.includes(id)) yield id;
    }
  },

  *"what is deleted stays deleted"({ calls, seers, lives }: History) {
    for (const [life, ids] of lives) {
      const own = seers.filter(({ answer }) => answer.ids[0] === life);
      const ends = calls.filter((call) =>
        call.answer !== undefined &&
        (call.answer.ids[0] === life ? call.method === "close" : showsEnd(call, own))
      );
      for (const end of ends) {
        const late = own.find((call) => precedes(end, call));
        if (late !== undefined) yield `${late.id} saw ${life} after ${end.id}`;
        const isCutShort = end.answer!.ids[0] === life && ids.at(-1) !== end.id;
        if (isCutShort) yield `${ids.at(-1)} was stored after ${end.id}`;
      }
    }
  },

  *"only a delete removes an entity, and only once"({ calls, seers, lives }: History) {
    const deletes = calls.filter(({ method, answer }) =>
      method === "$delete" || (method === "close" && answer === undefined)
    );
    const candidates = new Map<string, readonly Call[]>();
    for (const life of lives.keys()) {
      const own = seers.filter(({ answer }) => answer.ids[0] === life);
      const ends = seers.filter((call) => call.answer.ids[0] !== life && showsEnd(call, own));
      if (ends.length === 0 || own.some(({ method }) => method === "close")) continue;
      const fits = (one: Call) =>
        !own.some((call) => precedes(one, call)) && !ends.some((end) => precedes(end, one));
      candidates.set(life, deletes.filter(fits));
    }
    for (const life of unmatched(candidates)) yield `${life} is gone`;
  },

  *"nothing is stored twice"({ lives }: History) {
    const all = [...lives.values()].flat();
    yield* all.filter((id, at) => all.indexOf(id) < at);
  },

  *"a call that throws is undone"({ calls, lives }: History) {
    const all = new Set([...lives.values()].flat());
    for (const { id, method } of calls) if (method === "refuse" && all.has(id)) yield id;
  },

  *"a read-only call changes nothing, and makes no cycle"({ calls }: History) {
    for (const { id, method, answer, error } of calls) {
      if ((method === "scribble" && answer) || pul.isPulsingError(error, "call-cycle")) yield id;
    }
  },

  *"no item is missing"({ calls }: History) {
    for (const { id, error } of calls) if (pul.isPulsingError(error, "storage-corrupt")) yield id;
  },

  *"timers end with their entity, and no sooner"({ calls, lives }: History) {
    for (const ids of lives.values()) {
      yield* ids.filter((id) => id.endsWith(" rang") && !ids.includes(id.split(" ")[0]!));
    }
    const last = calls.at(-1)?.answer?.ids ?? [];
    for (const { id, method } of calls) {
      if (method === "remind" && last.includes(id) && !last.includes(`${id} rang`)) yield id;
    }
  },
};

/** All broken promises, each as `<promise>: <evidence>`. */
export function violationsOf(all: readonly Call[]): string[] {
  return [...Map.groupBy(all, ({ key }) => key)].flatMap(([key, calls]) => {
    const history = historyOf(calls);
    return Object.entries(RULES).flatMap(([promise, rule]) =>
      [...rule(history)].map((evidence) => `${promise}: ${evidence} on ${key}`)
    );
  });
}

function historyOf(calls: readonly Call[]): History {
  const lives = new Map<string, readonly string[]>();
  for (const ids of calls.flatMap(({ answer }) => [answer?.ids ?? [], answer?.later ?? []])) {
    if (ids.length > (lives.get(ids[0]!)?.length ?? 0)) lives.set(ids[0]!, ids);
  }
  const isSeer = (call: Call): call is Answered =>
    call.answer !== undefined && !["$delete", "follow", "scribble"].includes(call.method);
  return { calls, lives, seers: calls.filter(isSeer) };
}

/** Whether one call has had its effect before the other. One that has failed may have it any time. */
function precedes(one: Call, other: Call): boolean {
  if (one.answer === undefined) return false;
  if (one.ended! < other.began) return true;
  const isQueued = ({ method }: Call) => !READ_ONLY.some((name) => name === method);
  return one.caller === other.caller && one.began < other.began && [one, other].every(isQueued);
}

/** Whether an answered call that has not seen a life proves that it is over. */
function showsEnd(call: Call, ofLife: readonly Call[]): boolean {
  return call.method !== "follow" && ofLife.some((earlier) => precedes(earlier, call));
}

function* pairsInOrder(calls: readonly Answered[]): Generator<[Answered, Answered]> {
  for (const one of calls) for (const other of calls) if (precedes(one, other)) yield [one, other];
}

/** The lives that are left when as many as possible get a delete of their own (Kuhn's algorithm). */
function unmatched(candidates: ReadonlyMap<string, readonly Call[]>): string[] {
  const taken = new Map<Call, string>();
  const place = (life: string, tried: Set<Call>): boolean =>
    candidates.get(life)!.some((call) => {
      if (tried.has(call)) return false;
      tried.add(call);
      if (taken.has(call) && !place(taken.get(call)!, tried)) return false;
      taken.set(call, life);
      return true;
    });
  return [...candidates.keys()].filter((life) => !place(life, new Set()));
}

/** The collections of a state, from a plain array and a plain map. */
function collectionsOf(ids: readonly string[]): Required<Pick<Sight, "lines" | "notes">> {
  const [lines, notes] = [[] as string[], new Map<string, string>()];
  let first = 0;
  const list = {
    push: (line: string) => lines.push(line),
    set: (index: number, line: string) => void (lines[index] = line),
    deleteBefore: (index: number) => void (first = index),
  };
  for (let length = 1; length <= ids.length; length++) applyLast(ids.slice(0, length), list, notes);
  return { lines: lines.slice(first).map((line) => line.trimEnd()), notes: [...notes].sort() };
}
