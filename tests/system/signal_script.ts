/** A program that shuts down when it gets a signal. Its argument says what it is doing then. */

import process from "node:process";
import * as pul from "../../mod.ts";
import { Steps } from "./shutdown_actors.ts";

const [doing = "", how = ""] = process.argv.slice(2);
// deno-lint-ignore no-console -- the test reads it
const say = (text: string) => console.log(text);
const options = { addr: "127.0.0.1:0", shutdownOnSignal: true, logger: pul.silentLogger };
const limits = { shutdownTimeoutMs: 60_000 };

if (doing === "join") {
  const meetingPoint: pul.MeetingPoint = {
    join({ signal }) {
      say("begun");
      return new Promise((_, reject) => {
        signal.addEventListener("abort", () => reject(signal.reason));
      });
    },
  };
  await pul.init({ ...options, meetingPoint });
}

if (doing.startsWith("call") || doing === "hang") {
  const system = await pul.init({ ...options, limits });
  const steps = await system.spawnClass(Steps);
  // As a wrapper does that passes on the signal which its whole process group has got.
  if (doing === "call and echo") process.once("SIGINT", () => process.kill(process.pid, "SIGINT"));
  const call = doing === "hang" ? steps.hang() : steps.walk(10, 50);
  say("begun");
  await call;
  say("answered");
}

if (doing === "production") {
  await pul.init({ production: true, ...how === "off" && { shutdownOnSignal: false } });
  await pul.spawn({ receive() {}, onStop: () => say("stopped") });
  say("begun");
  setTimeout(() => {}, 20_000);
}

if (doing === "plain") {
  if (how === "signal-exit") { // as that package listens
    Reflect.set(globalThis, Symbol.for("signal-exit emitter"), { count: 1 });
    process.on("SIGTERM", () => {});
  }
  const system = await pul.init();
  let handled = 0;
  const mailer = await pul.spawn({
    receive: () => new Promise((resolve) => setTimeout(resolve, 20)).then(() => handled++),
    onStop: () => say(`handled ${handled}`),
  });
  const items = (await system.spawnClass(Steps)).count(1_000, 50);
  for (let mail = 0; mail < 20; mail++) await mailer.tell(mail);
  for await (const item of items) if (item === 0) say("begun"); // it throws at the shutdown
}

if (doing === "queue") {
  await using system = await pul.actorSystem({ storage: "memory", ...options, limits });
  await (await system.queue.write("jobs", { numBuckets: 1 })).put([{ id: 1 }, { id: 2 }]);
  const jobs = await system.queue.read<{ id: number }>("jobs", { group: "workers" });
  for await (const { id } of jobs) {
    const signalled = new Promise((resolve) => process.once("SIGTERM", resolve));
    say("begun");
    await signalled;
    await new Promise((resolve) => setTimeout(resolve, 100)); // the body outlasts the signal's turn
    await jobs.commit();
    say(`committed ${id}`);
  }
  say("loop ended");
}

if (doing === "nothing") {
  const system = await pul.actorSystem({ storage: "memory", ...options });
  await system.shutdown();
  say("begun");
  setTimeout(() => {}, 20_000);
}

if (doing.startsWith("serve")) {
  const server = setTimeout(() => say("never ended"), 40_000);
  const drain = () =>
    setTimeout(() => {
      say("drained");
      clearTimeout(server);
    }, 300);
  if (how === "process.on") process.on("SIGTERM", drain);
  if (how === "process.once") process.once("SIGTERM", drain);
  if (how === "Deno.addSignalListener") Deno.addSignalListener("SIGTERM", drain);
  if (how === "once, stuck") process.once("SIGTERM", () => {});
  if (how.startsWith("stuck")) process.on("SIGTERM", () => {});
  await pul.init({
    ...doing !== "serve by default" && { shutdownOnSignal: doing === "serve" },
    limits: how === "stuck past the deadline" ? { shutdownTimeoutMs: 300 } : limits,
  });
  if (doing === "serve by default") await pul.spawn({ receive() {}, onStop: () => say("stopped") });
  say("begun");
}
