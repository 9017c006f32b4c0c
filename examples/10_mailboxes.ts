/**
 * How to limit the number of waiting messages, and how to read those that no actor got.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- an example shows its output

import * as pul from "@pulsing/core";

await using system = await pul.actorSystem({ logger: pul.silentLogger });
const letters = system.deadLetters[Symbol.asyncIterator]();

/** Starts an actor that is busy with message 0 until `release()`. At most two others can wait. */
async function startBusy(name: string, mailboxOverflow: pul.MailboxOverflow) {
  const begun = Promise.withResolvers<void>();
  const released = Promise.withResolvers<void>();
  const done: unknown[] = [];
  const receive = async (message: unknown) => {
    begun.resolve();
    await released.promise;
    done.push(message);
    return [...done];
  };
  const ref = await system.spawn({ receive }, { name, mailboxCapacity: 2, mailboxOverflow });
  await ref.tell(0); // resolves when the message is in the mailbox
  await begun.promise; // now the actor has taken it out
  return { ref, release: released.resolve };
}

const patient = await startBusy("patient", "wait");
const sent = [1, 2, 3, 4].map((n) => patient.ref.tell(n)); // 3 and 4 wait for room
patient.release();
await Promise.all(sent);
console.log("wait:", await patient.ref.ask("all"));

const strict = await startBusy("strict", "reject");
await strict.ref.tell(1);
await strict.ref.tell(2);
await strict.ref.tell(3).catch((error) => console.log("reject:", error.kind, error.retryable));
strict.release();

const fresh = await startBusy("fresh", "drop-oldest");
for (const n of [1, 2, 3, 4, 5]) await fresh.ref.tell(n);
const all = fresh.ref.ask("all"); // takes the place of 4
fresh.release();
console.log("drop-oldest:", await all);

for (let read = 0; read < system.deadLetters.count; read++) {
  const { value } = await letters.next();
  console.log("dead letter:", value?.actor, value?.payload, value?.reason);
}
