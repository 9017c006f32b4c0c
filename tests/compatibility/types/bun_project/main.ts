/** A program that imports every entry point, and passes on options that it may not have. */

import * as pul from "@pulsing/core";
import "@pulsing/core/cli";
import "@pulsing/core/client";
import "@pulsing/core/dashboard";
import "@pulsing/core/gateway";
import "@pulsing/core/openai";
import { Message } from "@pulsing/core/messaging";
import { TestCluster } from "@pulsing/core/testing";
import type { Context } from "hono";

interface Wait {
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}

const Greeter = pul.remote(
  class Greeter {
    greet(name: string): string {
      return `Hello, ${name}`;
    }
  },
);

/** Waits as long as its caller does. */
export async function greet(name: string, { timeoutMs, signal }: Wait = {}): Promise<string> {
  const wait = { timeoutMs, signal };
  await using system = await pul.actorSystem({ storage: "memory" });
  const greeter = await Greeter.spawn({ name: "greeter", system, ...wait });
  const ref = await system.resolve("greeter", wait);
  await ref.ask(Message.pack("Greet", name), wait);
  const events = await system.topic.write<string>("events");
  await events.publish(name, wait);
  const queue = await system.queue.write<{ readonly name: string }>("names", { signal });
  await queue.put({ name }, wait);
  return await greeter.$with(wait).greet(name);
}

/** An awaited answer passes as a web stream. The call itself does not, since it may be a promise. */
export async function respond(c: Context, call: pul.StreamCall<Uint8Array>): Promise<Response[]> {
  // @ts-expect-error -- not awaited
  c.body(call);
  return [c.body(await call), new Response(await call)];
}

/** The entry point for tests is there as well. */
export const testing: typeof TestCluster = TestCluster;
