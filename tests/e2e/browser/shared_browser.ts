/** The one Chromium that the checks of a process use. */

import assert from "node:assert/strict";
import process from "node:process";
import { type Browser, chromium } from "playwright-core";
import { shared } from "../../harness.ts";
import { findChromium, FLAGS } from "./chromium.ts";

const executablePath = findChromium();

/** The folder in which the checks save pictures of their pages, if they should. */
export const SCREENSHOTS: string | undefined = process.env.PULSING_TEST_SCREENSHOTS;

export const whyNoChromium: string | undefined = executablePath === undefined
  ? "install Chromium, or set PULSING_TEST_CHROMIUM"
  : undefined;

export const sharedBrowser: () => Promise<Browser> = shared(() =>
  chromium.launch({ executablePath, args: FLAGS })
);

/** Fails if a page has thrown since the last call. Empties the list. */
export function assertNoPageErrors(errors: Error[]): void {
  assert.deepEqual(errors.splice(0), []);
}
