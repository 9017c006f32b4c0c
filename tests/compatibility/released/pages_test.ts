/** Pages of 0.6.0 work with today's gateway, and today's pages with a gateway of 0.6.0. */

import assert from "node:assert/strict";
import { openPage, TRANSPORTS } from "../../gateway/page.ts";
import { eventually } from "../../harness.ts";
import { type Remote, startNode } from "./node_process.ts";
import { ORIGIN, start } from "./pages_host.ts";
import { test } from "./release.ts";

const PROGRAM = new URL("./pages_host.ts", import.meta.url);

type Host = Awaited<ReturnType<typeof start>>;

/** A page, and the gateway of the other version. */
interface Pair {
  readonly page: Host | Remote<Host>;
  readonly site: Host | Remote<Host>;
  readonly url: string;
  readonly transport: "websocket" | "http";
}

test("pages of 0.6.0 work with today's gateway", async () => {
  await using old = await startNode<typeof start>("0.6.0", PROGRAM);
  const site = await start();
  await using system = site.system;
  for (const transport of TRANSPORTS) {
    const pair = { page: old.host, site, url: `http://${system.addr}`, transport };
    await followsManyStates(pair);
    await passesAcrossOrigins(pair);
    for (const path of ["users", "links"]) {
      // Such a page does not subscribe again by itself.
      assert.deepEqual(await endOf(pair, path, "fails"), { kind: "system", retryable: true });
      assert.deepEqual(await endOf(pair, path, "refuses"), { kind: "forbidden", retryable: false });
    }
  }
  await old.host.close();
});

test("today's pages work with a gateway of 0.6.0", async () => {
  await using old = await startNode<typeof start>("0.6.0", PROGRAM);
  const page = await start();
  await using _system = page.system;
  await using _page = { [Symbol.asyncDispose]: () => page.close() };
  for (const transport of TRANSPORTS) {
    const pair = { page, site: old.host, url: `http://${old.addr}`, transport };
    await followsManyStates(pair);
    await passesAcrossOrigins(pair);
    // Such a gateway does not say that the check may pass later.
    assert.deepEqual(await endOf(pair, "users", "fails"), { kind: "system", retryable: false });
    const refusal = await endOf(pair, "users", "refuses");
    assert.deepEqual(refusal, { kind: "forbidden", retryable: false });
    await answersProbe(pair);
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

/** Makes the requests that a browser would make for a foreign page. It sends no content type. */
async function passesAcrossOrigins({ site, url, transport }: Pair): Promise<void> {
  if (transport === "websocket") return;
  assert.deepEqual(await site.takeTypes(), ["null"]);
  const names = "pulsing-connection";
  const preflight = await fetch(`${url}/users/connect`, {
    method: "OPTIONS",
    headers: {
      origin: ORIGIN,
      "access-control-request-method": "POST",
      "access-control-request-headers": names,
    },
  });
  const opened = await fetch(`${url}/users/connect`, {
    method: "POST",
    headers: { origin: ORIGIN },
  });
  await opened.body?.cancel();
  assert.equal(preflight.headers.get("access-control-allow-headers"), names);
  for (const { ok, headers } of [preflight, opened]) {
    assert.deepEqual([ok, headers.get("access-control-allow-origin")], [true, ORIGIN]);
  }
}

/** The error of a subscription that has passed some checks, once `allow` decides otherwise. */
async function endOf(pair: Pair, path: string, verdict: "fails" | "refuses"): Promise<unknown> {
  const { page, site, url, transport } = pair;
  await page.open(`${url}/${path}`, transport, "checked");
  const checks = await site.checks();
  await eventually(async () => await site.checks() > checks + 3);
  assert.deepEqual(await page.shown(), { points: 0 });
  await site.decide(verdict);
  const error = await eventually(async () => (await page.shown()).error);
  await site.decide("allows");
  return error;
}

async function answersProbe({ url, transport }: Pair): Promise<void> {
  // Without `identify`, this gateway sends nothing of its own that could pass for the answer.
  await using page = await openPage(`${url}/links`, { transport });
  const idle = page.clock.pendingTimers;
  page.fire("online");
  assert.equal(page.clock.pendingTimers, idle + 1);
  await eventually(() => page.clock.pendingTimers === idle);
  await page.clock.advance(60_000);
  assert.equal(page.cluster.state, "connected");
}
