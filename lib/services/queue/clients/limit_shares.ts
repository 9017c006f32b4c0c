/** Divides the `limit` of one `get` among the buckets (partitions) that a queue's reader reads. */

/**
 * Says how many records to take from each bucket, so that a full one does not keep others waiting.
 *
 * @param available How many records each bucket has.
 * @param limit How many records to take at most.
 * @param first The bucket that gives one more record first if the limit cannot be divided evenly.
 * @returns How many records to take from each bucket.
 */
export function shares(available: readonly number[], limit: number, first: number): number[] {
  const taken = available.map(() => 0);
  for (let left = limit; left > 0;) {
    const open = available.flatMap((count, index) => count > (taken[index] ?? 0) ? [index] : []);
    if (open.length === 0) break;
    const start = open.findIndex((index) => index >= first);
    const order = start < 0 ? open : [...open.slice(start), ...open.slice(0, start)];
    const each = Math.max(1, Math.floor(left / order.length));
    for (const index of order.slice(0, left)) {
      const more = Math.min(each, (available[index] ?? 0) - (taken[index] ?? 0));
      taken[index] = (taken[index] ?? 0) + more;
      left -= more;
    }
  }
  return taken;
}
