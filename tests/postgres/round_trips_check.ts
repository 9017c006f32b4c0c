/** The round trips of single operations. With a distant database they are the whole cost. */

import assert from "node:assert/strict";
import { PostgresClient } from "../../lib/databases/postgres/client.ts";
import { postgresOptions } from "../../lib/databases/postgres/options.ts";
import { ensureTables } from "../../lib/databases/postgres/tables.ts";
import * as pul from "../../mod.ts";
import { eventually } from "../harness.ts";
import { Endpoint } from "./endpoint.ts";
import { PATIENT, storageAt } from "./nodes.ts";
import { PostgresProcess } from "./server.ts";
import { serverTest as test } from "./storages.ts";

/** Parts of the requests that a node sends each second, and of those that tidy up. */
const BACKGROUND = /ORDINALITY|queue_holders|\.nodes|AS "dueAt"|entity_garbage ORDER|\["c",/;

test("postgres: finding that tables are up to date takes 1 round trip", async () => {
  await using server = await PostgresProcess.start();
  await using endpoint = await Endpoint.to(server);
  const options = postgresOptions({ url: endpoint.url, requestTimeoutMs: 120_000 });
  const node = { nodeId: "node", clock: pul.systemClock, logger: pul.silentLogger };
  const client = new PostgresClient(options, node);
  await using _ = { [Symbol.asyncDispose]: () => client.close() };
  const tables = { part: "a", versions: () => [[]] };
  await ensureTables(client, tables);
  endpoint.requests.length = 0;
  await ensureTables(client, tables);
  assert.equal(endpoint.requests.length, 1);
});

test("postgres: reading a list takes 2 round trips, a lone job 3, and a run of three steps 6", async () => {
  await using server = await PostgresProcess.start();
  await using endpoint = await Endpoint.to(server);
  await using system = await pul.actorSystem({ storage: "memory" });
  const storage = storageAt(endpoint.url);
  // The fewest of several tries: a timer may add a write that the next step would have made.
  const roundTrips = async (work: (id: string) => Promise<unknown>) => {
    const counts = [];
    for (const id of ["a", "b", "c", "d"]) {
      endpoint.requests.length = 0;
      await work(id);
      counts.push(endpoint.requests.filter((request) => !BACKGROUND.test(request)).length);
    }
    return Math.min(...counts);
  };

  class Chat {
    messages = pul.storedList<string>();
    say(text: string) {
      this.messages.push(text);
    }
    recent() {
      return this.messages.slice(-10);
    }
  }
  const chat = pul.entity(Chat, { name: "Chat", ...storage, system }).at("a");
  await chat.say("hello");
  const list = await roundTrips(() => chat.recent());

  const writer = await system.queue.write("jobs", { ...storage, numBuckets: 1 });
  await system.queue.work("jobs", () => {});
  const job = await roundTrips(async (jobId) => {
    const { offset } = await writer.put({}, { jobId });
    const isCommitted = (request: string) => request.includes(`["workers",${offset + 1}]`);
    await eventually(() => endpoint.requests.some(isCommitted), PATIENT);
  });

  const Thrice = pul.workflow("thrice", async (run) => {
    for (const name of ["a", "b", "c"]) await run.step(name, () => 1);
  }, { ...storage, system });
  await Thrice.counts(); // waits for the index of runs, whose set-up would be counted
  const run = await roundTrips(async (id) => {
    await Thrice.at(id).start();
    await Thrice.at(id).result();
  });
  assert.ok(list <= 2 && job <= 3 && run <= 6, JSON.stringify({ list, job, run }));
});
