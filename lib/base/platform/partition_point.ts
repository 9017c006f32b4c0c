/** Binary search in a sorted array. */

/**
 * Returns the index of the first item that fails a test, or the length if all items pass.
 *
 * @param isBefore Must pass for a leading part of the items, and fail for the rest.
 * @param from The index at which the search begins. Earlier items are not looked at.
 */
export function partitionPoint<T>(
  items: readonly T[],
  isBefore: (item: T) => boolean,
  from = 0,
): number {
  let low = from;
  let high = items.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const item = items[middle] as T; // `middle` is below the length
    if (isBefore(item)) low = middle + 1;
    else high = middle;
  }
  return low;
}
