/** What holds for a chat on each real storage. */

import assert from "node:assert/strict";
import * as pul from "../../../mod.ts";
import { type Chat, chat } from "../../../lib/ai/mod.ts";
import { never } from "../../workflow/rig.ts";
import { agent, linesOf, photo as smallPhoto, promptOf, question, reply } from "./site.ts";

/** Two replicas share a chat, and take a photo if it fits into the storage. */
export async function checkChat(storage: string, statusOfPhoto: 200 | 413): Promise<void> {
  await using first = await pul.actorSystem({ storage, logger: pul.silentLogger });
  await using second = await pul.actorSystem({ storage, logger: pul.silentLogger });
  const answer = agent({ stuck: ["one", never] });
  const here = chat("c", answer, { system: first });
  const there = chat("c", answer, { system: second });

  await Promise.all([here, there].map((replica) => replica.at("ann", "1").send("a")));
  for await (const bytes of (await post(here, question("stuck"))).body!) {
    if (new TextDecoder().decode(bytes).includes('"one"')) break;
  }
  await there.at("ann", "1").stop();
  await there.at("ann", "1").send("b");
  const lines = ["a", "re a", "a", "re a", "stuck", "one", "b", "re b"];
  assert.deepEqual(linesOf(await here.at("ann", "1").messages()), lines);

  const url = `data:image/png;base64,${"A".repeat(7_000_000)}`;
  const photo = await post(here, { ...question("photo"), parts: [{ type: "file", url }] });
  assert.match(await photo.text(), statusOfPhoto === 200 ? /text-delta/ : /bytes/);
  assert.equal(photo.status, statusOfPhoto);
  assert.equal((await there.at("ann", "1").messages()).length, statusOfPhoto === 200 ? 10 : 8);

  // Together, these files are larger than a run's argument may be on NATS.
  await there.at("ann", "1").append([reply("person")]);
  for (const id of "cde") await here.at("ann", "1").send(id, { files: [smallPhoto(600_000)] });
  const recent = promptOf(answer.requests.at(-1)!).slice(-9);
  assert.equal(recent.join(), "person,file,c,re c,file,d,re d,file,e");

  await here.at("bob", "1").send("a");
  assert.equal((await there.deleteAll({ prefix: ["bob"] })).changed, 1);
  assert.deepEqual(await here.at("bob", "1").messages(), []);
  await there.at("ann", "1").$delete();
  assert.deepEqual(await here.at("ann", "1").messages(), []);
  assert.deepEqual(await Array.fromAsync(here.workflow.keys()), []);
}

export function post(chats: Chat, message: object): Promise<Response> {
  const body = JSON.stringify({ id: "1", messages: [message] });
  const init = { method: "POST", headers: { "content-type": "application/json" }, body };
  return chats.fetch(new Request("http://chat.invalid/api/chat", init), { user: "ann" });
}
