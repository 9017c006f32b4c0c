/** Sends commands to a process that runs `node_script.ts`. */

import type { ChildProcessWithoutNullStreams } from "node:child_process";
import { createInterface } from "node:readline";
import type { Commands } from "./node_script.ts";

/** A node in a namespace. */
export class LabNode {
  /** Also the name of its actor. */
  readonly name: string;
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #answers: PromiseWithResolvers<never>[] = [];
  readonly #ended = Promise.withResolvers<never>();

  constructor(name: string, child: ChildProcessWithoutNullStreams) {
    this.name = name;
    this.#child = child;
    createInterface({ input: child.stdout }).on("line", (line) => {
      const { id, value, error } = JSON.parse(line);
      if (error === undefined) this.#answers[id]?.resolve(value);
      else this.#answers[id]?.reject(new Error(`${name}: ${error}`));
    });
    child.stdin.on("error", () => {}); // "close" reports it
    child.once("close", () => this.#ended.reject(new Error(`Cannot use ${name}: it has ended`)));
    this.#ended.promise.catch(() => {});
  }

  /** Runs a command; fails with its error, or when the process ends. */
  do<Name extends keyof Commands>(
    name: Name,
    ...args: Parameters<Commands[Name]>
  ): Promise<Awaited<ReturnType<Commands[Name]>>> {
    const answer = Promise.withResolvers<never>();
    const id = this.#answers.push(answer) - 1;
    this.#child.stdin.write(`${JSON.stringify({ id, name, args })}\n`);
    return Promise.race([answer.promise, this.#ended.promise]);
  }
}
