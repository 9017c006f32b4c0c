/** A backend for tests of waits that do not end by themselves. */

import type * as pul from "../../mod.ts";

/** A storage that never answers a read, nor a commit. */
export const stuck: pul.Backend = () => {
  const never = new Promise<never>(() => {});
  let end = 0;
  return {
    get end() {
      return end;
    },
    append: ({ count }) => void (end += count),
    read: () => never,
    flush() {},
    commit: (group) => group.startsWith("$") ? undefined : never,
    committed: () => 0,
    close() {},
  };
};
