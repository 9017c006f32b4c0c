/**
 * Pretends to have the SQLite of macOS, and uses a file alone and then beside another writer.
 *
 * Its argument is a folder. Its line is JSON: the warnings of both stages.
 */

// deno-lint-ignore-file no-console -- the test reads this

import process from "node:process";
import { DatabaseSync } from "node:sqlite";
import * as pul from "../../mod.ts";

Object.defineProperty(process, "platform", { value: "darwin" });
const { prepare } = DatabaseSync.prototype;
DatabaseSync.prototype.prepare = function (text: string) {
  return prepare.call(this, text.replace("sqlite_version()", "'3.43.2'"));
};

class Counter {
  state = 0;
  add(): void {
    this.state++;
  }
}

const storagePath = process.argv[2]!;
const warnings: string[] = [];
const logger = { ...pul.silentLogger, warn: (message: string) => void warnings.push(message) };

/** Returns the warnings of a system, during whose life another connection runs a statement. */
async function warningsBeside(statement: string): Promise<string[]> {
  await using system = await pul.actorSystem({ storage: "memory", logger });
  const counters = pul.entity(Counter, { name: "Counter", system, backend: "sqlite", storagePath });
  await counters.at("a").add();
  await counters.at("a").$delete(); // empties the log
  using other = new DatabaseSync(`${storagePath}/Counter.sqlite`);
  for (const key of ["b", "c"]) {
    other.exec(statement);
    await counters.at(key).add();
  }
  return warnings.splice(0);
}

const READ = "SELECT * FROM entities";
const alone = [...await warningsBeside(READ), ...await warningsBeside(READ)];
const shared = await warningsBeside("UPDATE storage SET floor = floor + 1");
console.log(JSON.stringify({ alone, shared }));
