/**
 * Compression of small stored values, at once and by the runtime.
 *
 * @module
 */

import { gunzipSync, gzipSync } from "node:zlib";

/** Compresses bytes. The result is no `Buffer`, and shares no memory. */
export function gzip(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(gzipSync(bytes));
}

/** Reverses {@link gzip}. Throws if the bytes are damaged. */
export function gunzip(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(gunzipSync(bytes));
}
