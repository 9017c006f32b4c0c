/** Nodes and commands on all interfaces. `ports_test.ts` runs it in a network namespace. */

import assert from "node:assert/strict";
import process from "node:process";
import * as pul from "../../../mod.ts";
import { inThisProcess } from "../../cli/running_command.ts";
import { OUTER_HOST } from "../../tools/network_namespace.ts";

const PULSING_PASSPHRASE = "a passphrase for the tests of ports";
const logger = pul.silentLogger;
const address = `${OUTER_HOST}:7700`;

class Payments {
  apiKey = "sk-live-1";
}

/** What a visitor reads from an actor, or the kind of its error. */
async function readBy(passphrase = ""): Promise<unknown> {
  try {
    await using system = await pul.actorSystem({ seeds: [address], passphrase, logger });
    return await (await system.resolve("payments", { timeoutMs: 30_000 })).asAny().apiKey;
  } catch (error) {
    return pul.isPulsingError(error) && error.kind;
  }
}

await assert.rejects(pul.actorSystem({ addr: "7700" }), /PULSING_PASSPHRASE/);
for (const variable of [PULSING_PASSPHRASE, "false"]) {
  const environment = new Map([["PULSING_PASSPHRASE", variable]]);
  await using _node = await pul.init({ addr: "7700", environment, logger });
  await pul.remote(Payments).spawn({ name: "payments" });
  if (variable === "false") assert.equal(await readBy(), "sk-live-1");
  else {
    assert.equal(await readBy(), "join-failed");
    assert.equal(await readBy("another passphrase, as long"), "join-failed");
    assert.equal(await readBy(variable), "sk-live-1");
  }
}

const refusals = [
  ["run --addr 7700 examples/shop/shop.ts", {}, /PULSING_PASSPHRASE/],
  [`model http://127.0.0.1:1/v1 --seed ${address}`, {}, /PULSING_PASSPHRASE/],
  ["router --addr 7700 --no-api-key", {}, /PULSING_PASSPHRASE/],
  ["router --addr 7700", { PULSING_PASSPHRASE }, /PULSING_API_KEY.*--no-api-key/],
  ["router --addr 7700", { PULSING_PASSPHRASE, PULSING_API_KEY: " " }, /PULSING_API_KEY/],
  [`router --advertise ${address}`, { PULSING_PASSPHRASE }, /PULSING_API_KEY/],
  ["router --no-api-key", { PULSING_API_KEY: "key" }, /has keys/],
] as const;
for (const [line, variables, advice] of refusals) {
  assert.match((await inThisProcess(variables)(line).error(2)).message, advice, line);
}

for (const [flag, PULSING_API_KEY, status] of [["", "key", 401], [" --no-api-key", "", 200]]) {
  const pulsing = inThisProcess({ PULSING_PASSPHRASE, PULSING_API_KEY: `${PULSING_API_KEY}` });
  await using router = pulsing(`router --addr 7700${flag}`);
  await router.value();
  const response = await fetch(`http://${address}/v1/models`, { headers: { connection: "close" } });
  assert.equal(response.status, status, await response.text());
}

// The first process of a torchrun on two machines.
Object.assign(process.env, {
  TORCHELASTIC_RUN_ID: "a-run",
  RANK: "0",
  WORLD_SIZE: "2",
  LOCAL_WORLD_SIZE: "1",
  MASTER_ADDR: OUTER_HOST,
  MASTER_PORT: "7700",
  PULSING_LOG: "silent",
});
await assert.rejects(pul.bootstrap({ waitTimeoutMs: 30_000 }), /PULSING_PASSPHRASE/);
await assert.rejects(pul.bootstrap(), /PULSING_PASSPHRASE/);
