/**
 * Overwrites the unused space in the pages of a database with zeros, while the database is in use.
 *
 * A page of a table or an index has pointers at its start, rows at its end, and a gap between them.
 * When SQLite spreads rows over pages anew, it leaves their old bytes in that gap, even with
 * `secure_delete`. Only `VACUUM` removes them, which stops all writers for the whole file.
 *
 * So the gaps are overwritten in the file itself. No reader looks at them. And nobody else writes the
 * file while its log is empty and the write lock is held, because only a checkpoint would.
 *
 * @module
 */

import { readSync, statSync, writeSync } from "node:fs";
import type { DatabaseSync } from "node:sqlite";
import { emptyLog } from "./connection.ts";
import { inTransaction } from "./transaction.ts";

/** The part of the file that one step reads. */
const STEP_BYTES = 2 * 1_048_576;
/** The length of the header, by the first byte of a page of a table or an index. */
const HEADER_BYTES = new Map([[2, 12], [5, 12], [10, 8], [13, 8]]);
/** Other pages begin with a page number. Below this one, its first byte is none of those above. */
const MAX_PAGES = 2 ** 25;

/** The main file of a database. */
export interface MainFile {
  readonly path: string;
  /** Open for writing. Closing it would drop the locks of SQLite. */
  readonly descriptor: number;
}

/**
 * Clears the gaps in the next part of a file. What is in the log meanwhile keeps its gaps.
 *
 * @param from 0, or the last result.
 * @returns Where to go on, which is `from` if another process is in the way; `undefined` at the end.
 * @throws If the file has pages that could be mistaken for those of a table.
 */
export function clearGaps(
  database: DatabaseSync,
  { path, descriptor }: MainFile,
  from: number,
): number | undefined {
  const setting = (name: string) => Number(database.prepare(`PRAGMA ${name}`).get()?.[name]);
  const [buffer, pageBytes] = [new Uint8Array(STEP_BYTES), setting("page_size")];
  const read = () => buffer.subarray(0, readSync(descriptor, buffer, 0, STEP_BYTES, from));
  if (from === 0 && !emptyLog(database)) return from;
  const part = read();
  const next = part.length < STEP_BYTES ? undefined : from + STEP_BYTES;
  if (usedGaps(part, pageBytes).next().done) return next;
  if (!emptyLog(database)) return from;
  const isCleared = inTransaction(database, () => {
    if (statSync(`${path}-wal`).size > 0) return false;
    if (setting("page_count") >= MAX_PAGES || setting("auto_vacuum") !== 0) {
      throw new Error(
        'Cannot erase old rows: the file is too large or has "auto_vacuum", run VACUUM',
      );
    }
    for (const gap of usedGaps(read(), pageBytes)) {
      writeSync(descriptor, gap.fill(0), 0, gap.length, from + gap.byteOffset);
    }
    // A page in a cache would bring its gap back. Other connections drop theirs after any commit.
    database.exec(`PRAGMA shrink_memory; PRAGMA user_version = ${setting("user_version")}`);
    return true;
  });
  return isCleared ? next : from;
}

/** The gaps that are not all zeros. The first page of a file begins with a text, and is left out. */
function* usedGaps(pages: Uint8Array, pageBytes: number): Generator<Uint8Array> {
  const view = new DataView(pages.buffer, pages.byteOffset);
  for (let page = 0; page + pageBytes <= pages.length; page += pageBytes) {
    const header = HEADER_BYTES.get(view.getUint8(page));
    if (header === undefined) continue;
    const [start, end] = [
      header + 2 * view.getUint16(page + 3),
      view.getUint16(page + 5) || 65_536,
    ];
    const gap = pages.subarray(page + start, page + end);
    if (end <= pageBytes && gap.some((byte) => byte !== 0)) yield gap;
  }
}
