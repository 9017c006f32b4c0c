/**
 * What a thread is started from, depending on how this package was installed.
 *
 * @module
 */

import { SHARE_ENV } from "node:worker_threads";
import { isGranted } from "../../lib/base/platform/runtime.ts";

/** An entry module among the sources, or among the bundles of the npm package. */
const OWN_FILE = /\/(?:threads\/|dist\/pulsing_)(?:worker|keeper)_entry\.m?[jt]s$/;

/** A thread that started from a bundle would run the whole program before it has a system. */
const BUNDLED = 'this package is part of a bundle, mark "@pulsing/core" as external in the bundler';

/**
 * The URL for `new Worker` that runs the entry module.
 *
 * @param entry Its `import.meta.url`, which CommonJS bundles do not have.
 * @throws The module is no longer a separate file. The message continues "Cannot start worker: ".
 */
export function startUrl(entry: string | undefined): URL {
  const url = entry === undefined ? undefined : new URL(entry);
  if (url === undefined || !OWN_FILE.test(url.pathname)) throw new Error(BUNDLED);
  if (url.protocol === "file:") return url;
  // Deno loads packages of JSR from `https:`, but starts threads only from `file:` and `data:`.
  return new URL(`data:text/javascript,${encodeURIComponent(`import ${JSON.stringify(entry)};`)}`);
}

/**
 * The option `env` for `new Worker`.
 *
 * By default a thread gets a copy of all variables, and Deno would prompt for the right to make it.
 */
export function threadEnvironment(): typeof SHARE_ENV | undefined {
  return isGranted({ name: "env" }) ? undefined : SHARE_ENV;
}
