/** Notices a `--storage` that names only half of an app's default storage. */

import { existsSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { DEFAULT_FOLDERS, type StorageOptions } from "../../base/contracts/storage_options.ts";

/** A note if the storage is one of the two default folders, and the other is beside it. */
export function otherFolderNote({ storagePath = "" }: StorageOptions): string | undefined {
  const { entities, queues } = DEFAULT_FOLDERS;
  const name = basename(storagePath);
  if (name !== entities && name !== queues) return undefined;
  const other = join(dirname(storagePath), name === entities ? queues : entities);
  if (!existsSync(other)) return undefined;
  return `This leaves out "${other}". For both folders, pass "--storage sqlite" beside them.`;
}
