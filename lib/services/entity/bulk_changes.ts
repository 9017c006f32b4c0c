/**
 * What all bulk changes share, whether of runs, entities or chats: the checks that keep them from
 * selecting more than was meant, and the loop that makes the changes.
 */

import type { EntityKey } from "../../actors/actor/entity_context.ts";
import { isPulsingError } from "../../base/errors.ts";
import { boolean, check, isText, type OptionTable, required, shown } from "../../base/options.ts";
import type { BulkResult, DeleteAllOptions } from "./export/entity_management.ts";
import { KEYS_OPTIONS } from "./export/management.ts";
import { endsWithSeparator } from "./key.ts";

/** How many changes are made at a time. The others wait in their list. */
const MAX_IN_FLIGHT = 64;

/** The options of `deleteAll` of entities and chats. */
export const DELETE_ALL_OPTIONS: OptionTable<DeleteAllOptions> = {
  ...KEYS_OPTIONS,
  prefix: required(check(
    "a text or a list of texts that is not empty",
    (one) =>
      KEYS_OPTIONS.prefix.accepts(one) && (isText(one) || Array.isArray(one)) && one.length > 0,
  )),
  allowPartial: boolean,
};

/** The options that say which keys a bulk change may take. */
export interface PrefixRule {
  readonly prefix?: EntityKey | undefined;
  readonly allowPartial?: boolean | undefined;
}

/** Whether the prefix may match names that only begin with it, although nobody has allowed that. */
export function mayMatchInPart({ prefix, allowPartial }: PrefixRule): boolean {
  return isText(prefix) && prefix !== "" && !allowPartial && !endsWithSeparator(prefix);
}

/**
 * Whether a selected key only begins with the prefix, as `"acme-corp"` does with `"acme"`, and so
 * may belong to somebody else.
 *
 * The key must be one that the prefix has selected. An array never matches in part: without a
 * separator, a prefix selects it only by whole parts.
 */
export function isPartialMatch(key: EntityKey, rule: PrefixRule): boolean {
  return isText(key) && key !== rule.prefix && mayMatchInPart(rule);
}

/** @throws {TypeError} The selected key is a {@link isPartialMatch partial match}. */
export function refusePartialMatch(method: string, key: EntityKey, rule: PrefixRule): void {
  if (!isPartialMatch(key, rule)) return;
  const prefix = shown(rule.prefix);
  throw new TypeError(
    `Cannot use the prefix ${prefix} in ${method}: it also matches ${shown(key)}. ` +
      `Write [${prefix}] to match whole parts, end it with "/" or ":", or add ` +
      '"allowPartial": true (in a command, --allow-partial)',
  );
}

/**
 * Calls `change` for each item, for several at a time. After a failure or an abort it begins no
 * more, and waits for those in flight, since a delete may have only cancelled its run so far.
 *
 * @throws The error of a change, or the signal's reason.
 */
export async function changeEach<T>(
  items: readonly T[],
  change: (item: T) => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  // The workers share this iterator, so each item is taken once.
  const queue = items.values();
  const failures: unknown[] = [];
  const work = async () => {
    for (const item of queue) {
      if (failures.length > 0) return;
      signal.throwIfAborted();
      await change(item);
    }
  };
  const length = Math.min(items.length, MAX_IN_FLIGHT);
  await Promise.all(Array.from({ length }, () => work().catch((error) => failures.push(error))));
  if (failures.length > 0) throw failures[0];
}

/**
 * Changes one group of items after the other, and counts the outcomes.
 *
 * @param change Resolves with `false` if it has skipped the item.
 * @throws Any error of a change but one of the kind `"wrong-state"`, or the signal's reason.
 */
export async function changeInGroups<T extends { readonly id: EntityKey }>(
  groups: Iterable<readonly T[]> | AsyncIterable<readonly T[]>,
  change: (item: T) => Promise<boolean>,
  signal: AbortSignal,
): Promise<BulkResult> {
  const counts = { changed: 0, skipped: 0 };
  const refused: BulkResult["refused"][number][] = [];
  const changeAndCount = async (item: T) => {
    try {
      const outcome = await change(item) ? "changed" : "skipped";
      counts[outcome]++;
    } catch (error) {
      if (!isPulsingError(error, "wrong-state")) throw error;
      refused.push({ id: item.id, error: error.message });
    }
  };
  for await (const group of groups) await changeEach(group, changeAndCount, signal);
  return { ...counts, refused };
}
