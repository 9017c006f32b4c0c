/**
 * How to publish messages to all readers of a topic, on all nodes.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- an example shows its output

import * as pul from "@pulsing/core";

interface Login {
  readonly user: string;
}

const logger = pul.silentLogger;
await using one = await pul.actorSystem({ addr: "127.0.0.1:0", logger });
await using two = await pul.actorSystem({ addr: "127.0.0.1:0", seeds: [`${one.addr}`], logger });

const audit = await one.topic.read<Login>("logins", { readerId: "audit" });
audit.onMessage(({ user }) => console.log("audit:", user));
await audit.start();

const logins = await two.topic.write<Login>("logins");
const { delivered } = await logins.publish({ user: "alice" }, { mode: "wait-all" });
console.log("handled by:", delivered);

// You can also read in a loop. It takes the next message when its body has ended.
const greeter = await two.topic.read<Login>("logins", { readerId: "greeter" });
const greeting = (async () => {
  for await (const { user } of greeter) {
    console.log("hello", user);
    if (user === "carol") break; // ends the reader
  }
})();
while ((await logins.stats()).subscriberCount < 2) await new Promise((next) => setTimeout(next, 5));
await audit.stop();
for (const user of ["bob", "carol"]) await logins.publish({ user }, { mode: "wait-all" });
await greeting;

// The publisher learns which readers have failed.
const broken = await one.topic.read("logins", { readerId: "broken" });
broken.onMessage(() => {
  throw new Error("out of order");
});
const evicted = new Promise<pul.PulsingError>((tell) => broken.onEvicted(tell));
await broken.start();
for (let tries = 1; tries <= 3; tries++) {
  const { failedSubscribers } = await logins.publish({ user: "dave" }, { mode: "best-effort" });
  console.log("failed:", failedSubscribers.join());
}
console.log("evicted:", (await evicted).kind);
