/** What a series of seeds has to reach, or it would show nothing. */
export const PAYOUT_CASES = [
  "a repaired run ends right",
  "a repaired run stops and names the cause",
  "a retry is refused",
  "a retry with no option is accepted",
  "a retry with from is accepted",
  "a retry with from and onlyItem is accepted",
  "a retry with force is accepted",
  "a retry with from and force is accepted",
  "a retry with from, onlyItem and force is accepted",
  "a retry goes back to a finished entry",
  "a retry names a charge whose answers were lost",
  "an item fails for lack of its approval",
  "a repaired run ends right with a keyed sleep inside its items",
  "a repaired run ends right with a keyed wait inside its items",
  "a repaired run ends right with a counted sleep inside its items",
  "a repaired run ends right with a counted wait inside its items",
  "a repaired run ends right with a keyed sleep between its items",
  "a repaired run ends right with a keyed wait between its items",
  "a repaired run ends right with a counted sleep between its items",
  "a repaired run ends right with a counted wait between its items",
  "a repaired run ends right with a keyed sleep in a second loop",
  "a repaired run ends right with a keyed wait in a second loop",
  "a repaired run ends right with a counted sleep in a second loop",
  "a repaired run ends right with a counted wait in a second loop",
  "a repaired run ends right with its items in turn",
  "a repaired run ends right with its items in parallel",
] as const;

/** Notes that a run has reached a case. */
export type Reach = (name: typeof PAYOUT_CASES[number]) => void;
