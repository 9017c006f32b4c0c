// A node with a gateway, for the curl commands of docs/gateway.md. It runs until you stop it.
// deno-lint-ignore-file no-console

import * as pul from "@pulsing/core";
import { gateway } from "@pulsing/core/gateway";
import process from "node:process";

const GUEST = { id: "guest", isStaff: false };
const ADMIN = { id: "admin", isStaff: true };

const Chat = pul.remote(
  class Chat {
    async *reply(text: string) {
      yield* text.split(" ");
    }
    whoAmI() {
      return pul.context().user;
    }
    async measure(name: string, content: ReadableStream<Uint8Array>) {
      let bytes = 0;
      for await (const chunk of content) bytes += chunk.length;
      return `${name} has ${bytes} bytes`;
    }
  },
);

const Room = pul.remote(
  class Room {
    say(text: string) {
      if (!text) throw new pul.PulsingBusinessError("empty", "Say something");
      const user = pul.context().user as typeof GUEST; // as `identify` returns it
      return `${user.id}: ${text}`;
    }
  },
);

const app = gateway({
  actors: { chat: ["reply", "whoAmI", "measure"], "rooms/*": ["say"] },
  topics: { events: ["read", "write"] },
  queues: { emails: ["write"] },
  queueOptions: () => ({ backend: "memory", numBuckets: 1 }),
  resumable: { chat: ["reply"] },
  // A real application verifies a signed token or a session here.
  identify: (request) => request.headers.get("authorization") === "Bearer demo" ? ADMIN : GUEST,
  allow: ({ user, actor }) => actor !== "rooms/staff" || user.isStaff,
});

const system = await pul.init({ addr: process.argv[2] ?? "127.0.0.1:7800", http: app.fetch });
await Chat.spawn({ name: "chat" });
for (const name of ["rooms/lobby", "rooms/staff"]) await Room.spawn({ name });
console.log(`http://${system.addr}`);
