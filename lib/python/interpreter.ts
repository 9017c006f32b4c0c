/** Chooses the interpreter that runs the file of a Python actor. */

import { type Environment, settingOf } from "../base/platform/environment.ts";

/** A command that starts Python. */
export interface Interpreter {
  readonly command: readonly string[];
  /** Why it was chosen, for errors. */
  readonly origin: string;
}

/** What the choice depends on. */
export interface InterpreterSearch {
  /** The option `python`. */
  readonly option: string | readonly string[] | undefined;
  /** The absolute path of the Python file. */
  readonly file: string;
  readonly environment: Environment;
  exists(path: string): boolean;
}

/** Takes the first of: the option, `PULSING_PYTHON`, `VIRTUAL_ENV`, a `.venv`, and `python3`. */
export function chooseInterpreter(search: InterpreterSearch): Interpreter {
  const { option, file, environment, exists } = search;
  if (option !== undefined) return { command: [option].flat(), origin: 'the option "python"' };
  const named = settingOf(environment, "PULSING_PYTHON");
  if (named !== "") return { command: [named], origin: "PULSING_PYTHON" };
  const active = settingOf(environment, "VIRTUAL_ENV");
  if (active !== "") return { command: [`${active}/bin/python`], origin: "VIRTUAL_ENV" };
  const folders = file.split("/").slice(0, -1);
  for (; folders.length > 0; folders.pop()) {
    const path = [...folders, ".venv/bin/python"].join("/");
    if (exists(path)) return { command: [path], origin: "the nearest .venv" };
  }
  return { command: ["python3"], origin: "the default" };
}
