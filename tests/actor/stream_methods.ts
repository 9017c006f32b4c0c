/** Uses the call of a streaming method in each way that its type offers. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";

/** Ways to read the first item of a call and then end its stream. */
const READS: readonly ((call: pul.StreamCall<unknown>) => Promise<unknown>)[] = [
  async (call) => {
    const { value } = await call.next();
    await call.cancel();
    return value;
  },
  async (call) => {
    await using stream = call;
    return (await stream.next()).value;
  },
  async (call) => {
    for await (const item of call) return item;
    return undefined;
  },
  (call) => firstOf(call.getReader()),
  (call) => firstOf(call.toReadableStream().getReader()),
  (call) => firstOf(call.pipeThrough(new TransformStream()).getReader()),
];

/** Asserts that calls have all methods of a stream. Reads from several, and ends each. */
export async function assertStreamMethods(
  open: () => pul.StreamCall<unknown>,
  first: unknown,
): Promise<void> {
  await using unread = open();
  const members = Object.entries(Object.getOwnPropertyDescriptors(pul.ReplyStream.prototype));
  const missing = members.filter(([name, { value }]) => value !== undefined && !(name in unread));
  assert.deepEqual(missing, []);
  await unread.cancel();
  for (const read of READS) assert.equal(await read(open()), first);
}

async function firstOf(reader: ReadableStreamDefaultReader<unknown>): Promise<unknown> {
  const { value } = await reader.read();
  await reader.cancel();
  return value;
}
