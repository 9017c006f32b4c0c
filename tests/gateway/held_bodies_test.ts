/** The memory that the open requests of a gateway share. */

import assert from "node:assert/strict";
import { eventually, test } from "../harness.ts";
import { head, RawHttp } from "../transports/raw_http.ts";
import { by, byToken, type Site, startSite } from "./site.ts";

const LIMITS = { limits: { maxHeldBytes: 2_000_000, maxMessageBytes: 2_000_000 } };
const textOf = (length: number) => "x".repeat(length);

async function statusOf(site: Site, user: string, length: number): Promise<number> {
  const response = await site.post("add", [textOf(length), ""], by(user));
  await response.body?.cancel();
  return response.status;
}

test("the streams of one user leave room for the calls of others", async () => {
  await using site = await startSite({ identify: byToken }, "node port", LIMITS);
  await using streams = new AsyncDisposableStack();
  for (let length = 400_000; length > 100;) {
    const { status, body } = await site.post("quiet", [textOf(length)], by("bob"));
    streams.defer(() => body!.cancel());
    if (status === 429) length >>= 1;
  }
  assert.equal(await statusOf(site, "bob", 1_000), 429);
  assert.equal(await statusOf(site, "ann", 100_000), 200);
  await streams.disposeAsync();
  await eventually(async () => await statusOf(site, "bob", 700_000) === 200);
});

test("a body counts before its last byte has arrived", async () => {
  await using site = await startSite({}, "node port", LIMITS);
  const lines = ["content-type: application/json", "content-length: 700000"];
  const unfinished = `${head("POST /actors/desk/add", ...lines)}[`;
  await using one = new RawHttp(site.addr, unfinished);
  await using two = new RawHttp(site.addr, unfinished);
  await eventually(() => / 429 /.test(one.text + two.text));
});

test("the arguments of a resumable stream count for as long as it is kept", async () => {
  await using site = await startSite({ resumeMs: 600_000 }, "node port", LIMITS);
  const response = await site.post("story", [1, 0, textOf(700_000)]);
  await response.text();
  assert.equal(await statusOf(site, "ann", 400_000), 429);
  const url = `${site.url}/streams/${response.headers.get("pulsing-stream")}`;
  await (await fetch(url, { method: "DELETE" })).text();
  assert.equal(await statusOf(site, "ann", 400_000), 200);
});
