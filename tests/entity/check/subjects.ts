/** What the checks put under load. */

import * as pul from "../../../mod.ts";
import type { Draws } from "../../robustness/simulation/draws.ts";
import { errands } from "../../workflow/check/errands/errands.ts";
import { teams } from "../../workflow/check/teams.ts";
import { traceInFile } from "../../workflow/check/trace.ts";
import { trips } from "../../workflow/check/trips.ts";
import type { Callers } from "./callers.ts";
import { Journal, READ_ONLY } from "./journal.ts";
import { JournalCallers } from "./journal_callers.ts";
import { Ledger } from "./ledger.ts";
import { LedgerCallers } from "./ledger_callers.ts";
import type { Watcher } from "./simulated_storage.ts";

/** A class, with the load on it. */
export interface Subject {
  readonly name: string;
  readonly Callers: new (draws: Draws, keys: number, deadlineMs?: number) => Callers;
  /** Whether its simulation also has times in which no node reaches the storage. */
  readonly hasOutages?: boolean;
  /** How far the wall clocks of its simulated nodes may be apart, in milliseconds. */
  readonly maxSkewMs?: number;
  /** Is told of each write that the simulated storage accepts. */
  readonly watcher?: Watcher;
  /** Called before a node is killed, stopped, frozen or cut off, with the wall time. */
  onFault?(nodeId: string, at: number): void;
  declare(options: Pick<pul.EntityOptions, "backend" | "idleMs" | "maxAwake" | "system">): void;
}

/** State, timers and messages. They need only the required methods of a storage. */
export const LEDGERS: Subject = {
  name: "Ledger",
  Callers: LedgerCallers,
  declare: (options) => void pul.entity(Ledger, { name: "Ledger", ...options }),
};

/** Collections, deletes and read-only calls. */
export const JOURNALS: Subject = {
  name: "Journal",
  Callers: JournalCallers,
  declare: (options) =>
    void pul.entity(Journal, { name: "Journal", ...options, readOnly: READ_ONLY }),
};

/** What real processes host: both classes, or workflows if there is a file for their trace. */
export function subjectsOf(tracePath: string | undefined): Subject[] {
  if (tracePath === undefined) return [LEDGERS, JOURNALS];
  return [
    trips(traceInFile(tracePath)),
    teams(traceInFile(`${tracePath}-teams`)),
    errands(traceInFile(`${tracePath}-errands`)),
  ];
}
