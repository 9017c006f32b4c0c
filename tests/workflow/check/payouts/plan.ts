/**
 * The drawn shape of a batch of payouts: what each item does, and what happens between two items.
 *
 * @module
 */

import type { Draws } from "../../../robustness/simulation/draws.ts";

/** A step, child, sleep or wait. The `key` of one that has a key is its item. */
export interface Stage {
  /** A `"charge"` is a step that calls the bank, and an `"order"` is a child that does. */
  readonly kind: "charge" | "order" | "note" | "sleep" | "wait";
  /** Tells the stages of a plan apart, since those without a key may share their `name`. */
  readonly label: string;
  readonly name: string;
  readonly hasKey: boolean;
  /** The length of a sleep. */
  readonly ms: number;
  /** Whether the event of a wait has the item in its name. */
  readonly hasOwnEvent: boolean;
  /** Whether a wait has a list of events. */
  readonly hasList: boolean;
}

export interface Plan {
  readonly items: readonly string[];
  /** How many items are worked on at once. */
  readonly lanes: number;
  /** What precedes each item, such as reading a page. */
  readonly before: readonly Stage[];
  /** What an item does until it fails. */
  readonly inside: readonly Stage[];
  /** What the `catch` of a failed item does. */
  readonly onFailure: readonly Stage[];
  /** What follows each item, whether it has failed or not. */
  readonly after: readonly Stage[];
  /** What each item that has not failed does in a second loop, after the `summary`. */
  readonly second: readonly Stage[];
  /** What follows the loop, before the errors of its items are thrown. */
  readonly summary: readonly Stage[];
  /** With `"atOnce"`, the first failure ends the run. */
  readonly throws: "atOnce" | "first" | "all";
}

export function drawPlan(draws: Draws, run: string): Plan {
  const items = Array.from({ length: draws.int(2, 5) }, (_, index) => `${run}-${index}`);
  const lanes = draws.pick([1, 1, 1, 2, items.length]);
  const keyShare = draws.pick([0, 50, 100]);
  let count = 0;
  const stage = (kind: Stage["kind"], hasKey = draws.int(1, 100) <= keyShare): Stage => {
    const label = `${kind}${++count}`;
    return {
      kind,
      label,
      name: label,
      hasKey,
      ms: draws.pick([300, 1_000, 2_500]),
      // `send` has no key, so items that wait at the same time need their own names of events.
      hasOwnEvent: lanes > 1 || draws.int(1, 4) === 1,
      hasList: draws.int(1, 5) === 1,
    };
  };
  const sometimes = (oneIn: number, kinds: readonly Stage["kind"][], hasKey?: boolean) =>
    draws.int(1, oneIn) === 1 ? [stage(draws.pick(kinds), hasKey)] : [];
  const work = () => stage(draws.pick(["charge", "charge", "order"] as const), true);
  const last = draws.int(1, 4) > 1 ? [work()] : [];
  const inside = [
    ...sometimes(6, ["sleep", "wait"]),
    work(),
    ...sometimes(1, ["sleep", "wait"]),
    ...sometimes(3, ["sleep", "sleep", "wait", "wait", "note"]),
    ...last,
  ];
  // Waits of one name can be told apart only by the steps around them.
  const alike = draws.int(1, 4) > 1 ? [] : last.length > 0 ? ["sleep", "wait"] : ["sleep"];
  const rename = (kinds: readonly string[]) => (one: Stage) =>
    !one.hasKey && kinds.includes(one.kind) ? { ...one, name: one.kind } : one;
  const second = draws.int(1, 3) > 1 ? [] : [
    ...sometimes(4, ["sleep", "wait"]),
    ...sometimes(1, ["sleep", "wait"]),
    work(),
    ...sometimes(4, ["sleep", "wait"]),
  ];
  return {
    items,
    second: draws.int(1, 4) > 1 ? second : second.toReversed(),
    lanes,
    before: sometimes(4, ["sleep", "wait", "note"]),
    inside: inside.map(rename(alike)),
    onFailure: [...sometimes(4, ["note"], true), ...sometimes(8, ["sleep", "wait"], true)],
    after: sometimes(3, ["sleep", "sleep", "wait"]).map(rename(alike.slice(0, 1))),
    summary: sometimes(6, ["note", "sleep"], false),
    throws: draws.pick(["atOnce", "first", "all", "all", "all"] as const),
  };
}

/**
 * Whether a retry may stop because it cannot tell whose entry is whose. That takes an entry which
 * goes by its count. A sleep between the items, which only paces the loop, is no reason.
 */
export function mayStop({ before, inside, after, second, lanes }: Plan): boolean {
  const between = [...before, ...after, ...second];
  const counted = [...inside, ...between.filter(({ kind }) => kind !== "sleep" || lanes > 1)];
  return counted.some(({ kind, hasKey, hasOwnEvent }) =>
    !hasKey && !(kind === "wait" && hasOwnEvent)
  );
}

/**
 * Whether a retry may ask once more for an approval that was given. That takes a wait without a key
 * that follows no step of its own item, since nothing then says whose it was. Or it ends its item,
 * and may as well begin a second loop, or an item that has failed at its first wait. An item also
 * ends at a later wait that times out.
 */
export function mayAskAgain({ before, inside, after, second }: Plan, work: string): boolean {
  const first = inside.slice(0, inside.findIndex(({ hasKey }) => hasKey));
  const isUnclear = second.length > 0 || first.some(({ kind }) => kind === "wait");
  const last = isUnclear ? inside.slice(inside.findLastIndex(({ hasKey }) => hasKey)) : [];
  const beforeTimeout = inside.filter((_, index) => {
    const next = inside.slice(index + 1).find(({ kind, hasKey }) => hasKey || kind === "wait");
    return isUnclear && next?.hasKey === false;
  });
  const stages = [...before, ...first, ...beforeTimeout, ...last, ...after, ...second];
  return stages.some(({ label, hasKey }) => !hasKey && work.startsWith(`${label} `));
}
