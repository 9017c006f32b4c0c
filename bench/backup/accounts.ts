/** What the made-up backup and the app both know about the class `Account`. */

/** Its share of the backup's bytes. */
export const ACCOUNTS_SHARE = 0.2;

/** About how many entities it has in a backup of this size. */
export function accountsIn(bytes: number): number {
  return Math.floor(ACCOUNTS_SHARE * bytes / 1_200);
}

export function keyOf(n: number): string {
  return `${n}`.padStart(9, "0");
}
