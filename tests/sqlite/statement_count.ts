/** Counts the statements that this process runs on SQLite. */

import { DatabaseSync } from "node:sqlite";

/**
 * Returns how many statements ran during some work. A call of `exec` counts as one.
 *
 * @param part Only statements that contain this text count.
 */
export async function countStatements(work: () => unknown, part = ""): Promise<number> {
  using database = new DatabaseSync(":memory:");
  using restoring = new DisposableStack();
  let count = 0;
  const countCalls = (prototype: object, name: string) => {
    const original = Reflect.get(prototype, name);
    Reflect.set(prototype, name, function (this: { sourceSQL?: string }, ...args: unknown[]) {
      if (String(this.sourceSQL ?? args[0]).includes(part)) count++;
      return original.apply(this, args);
    });
    restoring.defer(() => void Reflect.set(prototype, name, original));
  };
  const statements = Object.getPrototypeOf(database.prepare("SELECT 1"));
  for (const name of ["run", "get", "all"]) countCalls(statements, name);
  countCalls(DatabaseSync.prototype, "exec");
  await work();
  return count;
}
