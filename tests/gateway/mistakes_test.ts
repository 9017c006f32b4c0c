/** Common mistakes, and whether the answer or the log says what to change. */

import assert from "node:assert/strict";
import { connect } from "../../lib/client/mod.ts";
import { type Logger, silentLogger } from "../../lib/base/platform/logger.ts";
import { gateway } from "../../lib/gateway/mod.ts";
import { TestCluster } from "../../lib/testing/mod.ts";
import { test } from "../harness.ts";
import { brief, startSite } from "./site.ts";

test("gateway: a wrong request is told what was expected", async () => {
  await using site = await startSite({
    queues: { jobs: ["write"] },
    queueOptions: () => ({ bucketColumn: "id" }),
  });
  const cases: [path: string, init: RequestInit, message: RegExp][] = [
    ["note?args=[1]", {}, /octet-stream/],
    ["note", { headers: { "content-type": "image/png" } }, /octet-stream/],
    ["note", { method: "PUT" }, /PUT .*expected POST/],
    ["/actor/desk/note", {}, /"POST \/actor\/desk\/note".*POST \/actors/],
    ["nope", {}, /"desk\/nope"/],
    ["/queues/jobs", { body: "{}" }, /column "id"/],
  ];
  for (const [path, init, message] of cases) {
    assert.match((await (await site.post(path, [], init)).json()).error.message, message);
  }
  assert.deepEqual(site.counts.notes, []);
  await assert.rejects(connect(`${site.url}/wrong`), { message: / 404 / });
});

test("gateway: the log names a method that fails, and a missing one once", async () => {
  const logged: string[] = [];
  const logger: Logger = {
    ...silentLogger,
    warn: (_, fields) => logged.push(`${fields?.actor}.${fields?.method}`),
  };
  await using site = await startSite({ actors: { desk: ["crash", "typo"] } }, "node port", {
    logger,
  });
  for (const method of ["crash", "typo", "typo"]) await (await site.post(method)).text();
  assert.deepEqual(logged, ["desk.crash", "desk.typo"]);
}, { tier: "timed" });

test("gateway: the log says once what no node has declared or spawned", async () => {
  const logged: string[] = [];
  const logger: Logger = {
    ...silentLogger,
    warn: (message, fields) =>
      message.includes("no node serves") && logged.push(`${fields?.error}`),
  };
  await using cluster = await TestCluster.start(1, { logger });
  const app = gateway({
    system: cluster.systems[0]!,
    actors: { "desks/*": ["note"] },
    entities: { Room: ["say"] },
    workflows: { refund: ["start"] },
  });
  const paths = ["/actors/desks/#/note", "/entities/Room/#/say", "/workflows/refund/#/start"];
  for (const path of paths.flatMap((path) => ["a", "b"].map((key) => path.replace("#", key)))) {
    const answer = brief(app.request(path, { method: "POST", body: "[]" }));
    await cluster.advance(10_000);
    assert.equal(await answer, "503 no-instance");
  }
  assert.equal(logged.length, 3);
  assert.match(logged.join(), /desks\/a.*"Room": no node has declared.*"refund": no node has/);
});
