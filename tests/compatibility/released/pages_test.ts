/** A page that was loaded before an upgrade works with today's gateway. */

import assert from "node:assert/strict";
import { TRANSPORTS } from "../../gateway/page.ts";
import { eventually } from "../../harness.ts";
import { type Remote, startOld } from "./old_process.ts";
import { type Host, start } from "./pages_host.ts";
import { LAST_RELEASE, test } from "./release.ts";

/** An old page, and today's gateway. */
interface Pair {
  readonly page: Remote<Host>;
  readonly site: Host;
  readonly url: string;
  readonly transport: "websocket" | "http";
}

test(`pages of ${LAST_RELEASE} work with today's gateway`, async () => {
  await using old = await startOld<Host>(new URL("./pages_host.ts", import.meta.url));
  const site = start();
  await using system = await site.serve();
  for (const transport of TRANSPORTS) {
    const pair = { page: old.host, site, url: `http://${system.addr}`, transport };
    await followsManyStates(pair);
    await steersRuns(pair);
    for (const path of ["users", "links"]) await endsWhenRefused(pair, path);
  }
});

/** More bytes of states pass than either window holds, so credit must keep coming. */
async function followsManyStates({ page, url, transport }: Pair): Promise<void> {
  await page.open(`${url}/users`, transport, transport);
  for (let n = 0; n < 60; n++) {
    const points = await page.add(transport);
    await eventually(async () => (await page.shown()).points === points);
  }
}

async function steersRuns({ page, url, transport }: Pair): Promise<void> {
  await page.open(`${url}/users`, transport, transport);
  assert.deepEqual(await page.approve(transport), { output: ["asked"], result: "yes" });
  assert.equal(await page.cancel(`cancelled ${transport}`), "cancelled");
}

/** A subscription that has passed some checks ends once `allow` refuses it. */
async function endsWhenRefused({ page, site, url, transport }: Pair, path: string): Promise<void> {
  await page.open(`${url}/${path}`, transport, "checked");
  const checks = site.checks;
  await eventually(async () => site.checks > checks + 3 && (await page.shown()).points === 0);
  site.allows = false;
  const error = await eventually(async () => (await page.shown()).error);
  assert.deepEqual(error, { kind: "forbidden", retryable: false });
  site.allows = true;
}
