/** Another process that opens a file as any SQLite tool does, prints a revision, and closes it. */

import process from "node:process";
import { DatabaseSync } from "node:sqlite";

const database = new DatabaseSync(process.argv[2]!);
const row = database.prepare("SELECT revision FROM entities WHERE key = 'a'").get();
database.close();
process.stdout.write(`${row?.["revision"]}`);
