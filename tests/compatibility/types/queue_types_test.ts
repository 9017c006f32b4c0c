/** What the types of queues promise, held at compile time; nothing here is called but the last. */

import assert from "node:assert/strict";
import * as pul from "../../../mod.ts";
import { test } from "../../harness.ts";

interface Login {
  readonly user: string;
  readonly at?: number;
}

/** A writer that was written by hand needs only these members. */
export function handWritten(
  writer: Pick<pul.QueueWriter, "queue" | "put" | "flush" | "stats" | "close"> & AsyncDisposable,
): pul.QueueWriter {
  return writer;
}

/** Each line compiles or is an expected error; never called. */
export async function opened({ queue }: pul.ActorSystem): Promise<void> {
  const writer: pul.QueueWriter<Login> = await queue.write<Login>("logins");
  await writer.put({ user: "ann" });
  await writer.put([{ user: "ann" }, { user: "bob", at: 1 }]);
  // @ts-expect-error -- a record of another type
  await writer.put({ name: "ann" });
  const reader: pul.QueueReader<Login> = await queue.read<Login>("logins");
  for (const { user } of await reader.get()) user.toUpperCase();
  // @ts-expect-error -- no column of the record
  for await (const { name } of reader) void name;
  const any = await queue.write("logins");
  await any.put({ anything: 1 });
  // @ts-expect-error -- a record has columns
  await any.put("ann");
  // @ts-expect-error -- a record has columns
  await queue.write<string>("names");
}

test("an interface is accepted as the type of a queue's records", async () => {
  assert.equal(typeof opened, "function");
  await using system = await pul.actorSystem({ storage: "memory" });
  await using writer = await system.queue.write<Login>("logins", { bucketColumn: "user" });
  await writer.put({ user: "ann" });
  await using reader = await system.queue.read<Login>("logins");
  assert.deepEqual(await reader.get(), [{ user: "ann" }]);
});
