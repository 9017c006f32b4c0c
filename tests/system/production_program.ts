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

const Cart = pul.entity(class Cart {});
pul.workflow("refund", () => {});
const support = chat("support", () => "hello");
pul.rateLimit("mail", { count: 1, perMs: 1 });
await start();

await Cart[Symbol.asyncDispose]();
await support[Symbol.asyncDispose]();
pul.workflow("refund", () => {}, { version: 1 }); // as after a reload
await start({ storage: "memory" });

const meetingPoint: pul.MeetingPoint = {
  join() {
    pul.entity(class Late {});
    return Promise.resolve({ [Symbol.asyncDispose]: () => Promise.resolve() });
  },
};
await start({ storage: "memory", addr: "127.0.0.1:0", meetingPoint });
