/** The middle value, or the upper of the two in the middle; `NaN` if there are no values. */
export function median(values: readonly number[]): number {
  return values.toSorted((one, other) => one - other)[values.length >> 1] ?? NaN;
}
