/** Prints whether a microtask has run within the first checksum of the process. */

// deno-lint-ignore-file no-console -- its output is the result

import { checksumOf } from "../../lib/base/platform/checksum.ts";

setTimeout(() => {
  let hasRun = false;
  queueMicrotask(() => {
    hasRun = true;
  });
  checksumOf([Uint8Array.of(1)]);
  console.log(hasRun);
});
