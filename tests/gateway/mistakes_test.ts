/** Common mistakes, and whether the answer or the log says what to change. */

import assert from "node:assert/strict";
import { connect } from "../../lib/client/mod.ts";
import { type Logger, silentLogger } from "../../lib/base/platform/logger.ts";
import { test } from "../harness.ts";
import { startSite } from "./site.ts";

test("gateway: a wrong request is told what was expected", async () => {
  await using site = await startSite({ queues: { jobs: ["write"] } });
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
