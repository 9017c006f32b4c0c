/** Notices a `--storage` that names only half of an app's default storage. */

import { existsSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { DEFAULT_FOLDERS, type StorageOptions } from "../../base/contracts/storage_options.ts";

/** A note if the storage is one of the two default folders, and the other is beside it. */
export function otherFolderNote({ storagePath = "" }: StorageOptions): string | undefined {
  const names: string[] = Object.values(DEFAULT_FOLDERS);
  if (!names.includes(basename(storagePath))) return undefined;
  const other = names.filter((name) => name !== basename(storagePath))
    .map((name) => join(dirname(storagePath), name)).find((path) => existsSync(path));
  return other &&
    `This leaves out "${other}". For both folders, pass "--storage sqlite" beside them.`;
}
