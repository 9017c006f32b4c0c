/** The contract of a command. */

import type { Arguments, Flags } from "./arguments.ts";
import type { Outcome } from "./exit_codes.ts";
import type { Output } from "./output.ts";
import type { Terminal } from "./terminal.ts";
import type { Visitor } from "../system/visitor.ts";

/** What a command runs with. */
export interface Invocation {
  readonly args: Arguments;
  /** The arguments after the name of the command, without the flags. */
  readonly words: readonly string[];
  readonly terminal: Terminal;
  readonly output: Output;
  /** How long to wait for an answer of the runtime. */
  readonly timeoutMs: number;
  /** Links to the cluster. The command disposes the visitor. */
  visit(): Promise<Visitor>;
}

/** One command, with its help. */
export interface Command {
  readonly name: string;
  /**
   * The command's positional arguments: `<required>`, `[optional]`, `[repeated…]`. This text also
   * decides how many are accepted.
   */
  readonly usage: string;
  readonly summary: string;
  readonly details: string;
  readonly flags: Flags;
  /** Command lines without `pulsing`, by what they do. */
  readonly examples: Readonly<Record<string, string>>;
  /** Returning nothing means `"ok"`. */
  run(invocation: Invocation): Promise<Outcome | void>;
}
