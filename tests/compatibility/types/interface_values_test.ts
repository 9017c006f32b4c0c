/** Values whose type is an interface have no index signature, and must be accepted all the same. */

import assert from "node:assert/strict";
import type { ChatDelta, ChatModel } from "../../../lib/openai/mod.ts";
import * as pul from "../../../mod.ts";
import { test } from "../../harness.ts";

interface Mail {
  readonly id: string;
}

interface Tokens {
  readonly prompt_tokens: number;
}

interface Delta {
  readonly tool_calls: Mail[];
  readonly usage: Tokens;
}

/** Each line compiles or is an expected error; never called. */
export async function written(mail: Mail, delta: Delta): Promise<void> {
  const writer = await pul.queue.write("mails");
  writer satisfies pul.QueueWriter<pul.QueueRecord>;
  await pul.queue.write<pul.QueueRecord>("mails") satisfies pul.QueueWriter;
  // @ts-expect-error -- a number has no fields
  await writer.put(1);
  // @ts-expect-error -- neither has null
  await writer.put(null);
  // @ts-expect-error -- a list of strings
  await writer.put(["ann"]);
  // @ts-expect-error -- a forgotten await
  await writer.put(Promise.resolve(mail));
  // @ts-expect-error -- a forgotten call
  await writer.put(() => mail);
  // @ts-expect-error -- a list has no single id
  await writer.put([mail], { jobId: "one" });
  await pul.queue.work("mails", (job: Mail) => job.id);
  await (await pul.topic.write("mails")).publish(mail);
  pul.entity(
    class Box {
      state = mail;
    },
    { name: "Box" },
  );
  await pul.workflow("mail", (run, given: Mail) => run.step("send", () => given))
    .at("one").start(mail);
  ({ ...delta }) satisfies ChatDelta;
}

/** An index signature of `any` admits interfaces, but would hide these mistakes; never called. */
export async function refused(model: ChatModel, numbers: AsyncIterable<number>): Promise<void> {
  // @ts-expect-error -- a forgotten return
  model.chat = () => Promise.resolve();
  // @ts-expect-error -- numbers are not pieces of an answer
  model.chat = () => numbers;
  // @ts-expect-error -- the entry would not show the error
  pul.silentLogger.error("failed", new Error("lost"));
  // @ts-expect-error -- a forgotten await, after which the options would be ignored
  await pul.queue.write("mails", { backendOptions: Promise.resolve({}) });
  // @ts-expect-error -- the URL belongs into the field "url"
  await pul.init({ storage: { backend: "postgres", backendOptions: new URL("postgres://db") } });
}

test("a writer without a type takes values whose type is an interface", async () => {
  await using system = await pul.actorSystem({ storage: "memory" });
  await using writer = await system.queue.write("mails");
  const mail: Mail = { id: "ann" };
  assert.equal((await writer.put(mail)).offset, 0);
  assert.equal((await writer.put([mail, mail])).length, 2);
});
