/** Opens a page, types into it, and prints its text once that is the expected one, or at last. */

// deno-lint-ignore-file no-console -- the test reads what it prints

import process from "node:process";
import { chromium } from "playwright-core";

const [executablePath, url = "", typed = "", expected = ""] = process.argv.slice(2);
const args = ["--disable-gpu", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"];
await using browser = await chromium.launch({ executablePath, args });
const tab = await browser.newPage();
tab.on("pageerror", (error) => console.error(error));
await tab.goto(url);
await tab.waitForSelector("pre:not(:empty)");
await tab.type("input", typed);
await tab.press("input", "Enter");
await tab.getByText(expected).waitFor().catch(() => {}); // the test shows the difference
console.log(await tab.textContent("pre"));
