/** Declarations that come before `init`. They are global, so they get a process of their own. */

import { chat } from "../../lib/ai/mod.ts";
import * as pul from "../../mod.ts";

// deno-lint-ignore no-console -- the test reads it
const say = (text: string) => console.log(text);

async function start(options: pul.InitOptions = {}) {
  try {
    await pul.init({ production: true, shutdownOnSignal: false, ...options });
    say("started");
  } catch (error) {
    say(String(error));
  }
  await pul.shutdown();
}

const Cart = pul.entity(class Cart {}, { name: "Cart" });
const refund = pul.workflow("refund", () => {});
const support = chat("support", () => "hello");
const mail = pul.rateLimit("mail", { count: 1, perMs: 1 });
await start();

for (const declared of [Cart, refund, support, mail]) await declared[Symbol.asyncDispose]();
await start();

const meetingPoint: pul.MeetingPoint = {
  join() {
    pul.entity(class Late {}, { name: "Late" });
    return Promise.resolve({ [Symbol.asyncDispose]: () => Promise.resolve() });
  },
};
await start({ addr: "127.0.0.1:0", meetingPoint });
