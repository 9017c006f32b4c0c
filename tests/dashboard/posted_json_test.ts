/** The values that a viewer types in arrive with all their digits, or are refused. */

import assert from "node:assert/strict";
import { pageApp } from "../../lib/dashboard/dashboard.ts";
import * as pul from "../../mod.ts";
import { test } from "../harness.ts";

test("dashboard: a call or an order with a number that is too large is refused", async () => {
  await using system = await pul.actorSystem({ storage: "memory" });
  const app = pageApp({ system }, { isToken: () => true });
  for (const path of ["/", "/?steer"]) {
    for (const number of ["9007199254740992", "-12345678901234567890", "1e999"]) {
      const body = `{"args":["99999999999999999999",9007199254740991,${number}]}`;
      const response = await app.request(path, { method: "POST", body });
      assert.equal(response.status, 400);
      assert.ok((await response.json()).error.message.includes(`: ${number} would be rounded`));
    }
  }
});
