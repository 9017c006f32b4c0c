/** How the objects of a body are counted, and how long they count. */

import assert from "node:assert/strict";
import { gateway } from "../../lib/gateway/mod.ts";
import { countInJson } from "../../lib/http/shape_check.ts";
import * as pul from "../../mod.ts";
import { eventually, test } from "../harness.ts";
import * as fc from "../tools/properties.ts";
import { RawConnection } from "./raw_connection.ts";

const ANY = { maxBodyObjects: Infinity, maxBodyDepth: Infinity };

test("nothing inside a string counts as an object or a level, and nothing behind it is missed", async () => {
  const texts = fc.string({ unit: fc.constantFrom('"', "\\", "[", "{", "]", "}", ",", "a") });
  await fc.assert(
    fc.property(texts, (text) => {
      const json = JSON.stringify([text, { [text]: [] }]);
      assert.equal(countInJson(json, { ...ANY, maxBodyDepth: 3 }), 3 + 2 / 2 + 1 / 8);
      assert.throws(() => countInJson(json, { ...ANY, maxBodyDepth: 2 }), { status: 413 });
    }),
  );
});

test("gateway: the open calls of all clients share maxHeldBytes, and give it back at their end", async () => {
  await using system = await pul.actorSystem({ limits: { maxHeldBytes: 100_000 } });
  const gate = Promise.withResolvers<void>();
  let isWaiting = false;
  const desk = {
    take() {},
    async hold() {
      isWaiting = true;
      await gate.promise;
    },
  };
  system.mount(desk, { name: "desk" });
  const app = gateway({ system, actors: { desk: ["take", "hold"] } });
  using connection = await RawConnection.open(app);
  const args = [Array.from({ length: 450 }, () => ({}))];
  const post = async (method: string, body = JSON.stringify(args)) =>
    (await app.request(`/actors/desk/${method}`, { method: "POST", body })).status;
  const take =
    async () => [await post("take"), ...await connection.statuses([["desk", "take", args]])];
  const held = post("hold");
  await eventually(() => isWaiting);
  assert.deepEqual(await take(), [429, 429]);
  assert.equal(await post("take", "[]"), 200);
  gate.resolve();
  assert.equal(await held, 200);
  assert.equal(await post("take", `[${"{},".repeat(500)}`), 400);
  assert.deepEqual([await take(), await take()], [[200, 200], [200, 200]]);
});
