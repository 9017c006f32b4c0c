/**
 * Programs in which a rejection or a throw must go its usual way. The first argument names one. The
 * second is the restart policy of its actor: with "never", the package does not listen at all.
 */

import process from "node:process";
import * as pul from "../../mod.ts";

const [program = "", policy = ""] = process.argv.slice(2);
const options = { restartPolicy: policy === "never" ? "never" : "on-failure" } as const;
const say = (text: string) => void process.stdout.write(`${text}\n`);
const logger: pul.Logger = { ...pul.silentLogger, error: say };

function stray(): void {
  void Promise.reject(new Error("a bug"));
}

const Runner = pul.remote(
  class Runner {
    constructor(code?: () => void) {
      code?.();
    }
    run(code: () => unknown) {
      code();
    }
    stray() {
      stray();
    }
    hang() {
      return new Promise<never>(() => {});
    }
  },
  { module: import.meta.url },
);

type Actor = Awaited<ReturnType<typeof Runner.spawn>>;

function prevent(event: Event): void {
  say("handled");
  event.preventDefault();
}

/** Listens as a second copy of the package does, one that owns nothing. */
async function listenAsCopy(): Promise<void> {
  const url = "../../lib/base/platform/fatal_rejections.ts?copy";
  (await import(url)).onFatalRejection(() => false);
}

/** The programs by what they do. Each gets the actor. */
const PROGRAMS: Record<string, (actor: Actor) => unknown> = {
  "the main program": stray,
  "two at once": () => [Promise.reject("a text"), stray()].length,
  "a call that the main program forgets, of an actor that another kills": async (actor) => {
    const victim = await Runner.spawn({ name: "victim" });
    void victim.hang();
    await actor.run(() => victim.$kill());
  },
  "an actor without a policy": async (actor) => {
    const plain = await Runner.spawn();
    await actor.run(() => plain.stray());
  },
  "the constructor of an actor without a policy": (actor) =>
    actor.run(() => Runner.spawn({ args: [stray] })),
  "a throw in a timer": (actor) =>
    actor.run(() =>
      setTimeout(() => {
        throw new Error("a bug");
      })
    ),
  "a worker thread": async () => {
    const inThread = await Runner.spawn({ ...options, placement: "worker" });
    const lost = inThread.hang().catch(({ kind }) => say(kind));
    await inThread.stray().catch(() => {});
    await lost;
  },
  "a handler of unhandledRejection": (actor) => {
    process.on("unhandledRejection", () => say(`${process.listenerCount("unhandledRejection")}`));
    return actor.stray();
  },
  "a handler for one rejection": (actor) => {
    process.once("unhandledRejection", () => say("handled"));
    return actor.stray();
  },
  "a handler of uncaughtException": (actor) => {
    process.on("uncaughtException", (_, origin) => say(origin));
    return actor.stray();
  },
  "a callback that captures uncaught exceptions": (actor) => {
    process.setUncaughtExceptionCaptureCallback(() => say("captured"));
    return actor.stray();
  },
  "a listener of the event unhandledrejection": (actor) => {
    globalThis.addEventListener("unhandledrejection", prevent);
    return actor.stray();
  },
  "onunhandledrejection": (actor) => {
    globalThis.onunhandledrejection = prevent;
    return actor.stray();
  },
  "a logger that leaves one too": async () => {
    let entries = 0;
    const error = () => ++entries < 100 && stray();
    const system = await pul.actorSystem({ logger: { ...logger, error } });
    await (await Runner.spawn({ ...options, system })).stray();
  },
  "a supervised actor": (actor) => actor.stray(),
  "a TestCluster": async () => {
    const { TestCluster } = await import("../../lib/testing/mod.ts");
    const cluster = await TestCluster.start(1);
    await (await Runner.spawn({ ...options, system: cluster.at(0).system })).stray();
  },
  "simulate": async () => {
    const { simulate } = await import("../../lib/testing/mod.ts");
    const scenario = simulate({ name: "stray", seeds: 1 }, async (_seed, run) => {
      const { system } = (await run.start(1)).at(0);
      await (await Runner.spawn({ ...options, system })).stray();
    });
    await scenario.catch(({ message }) => say(`${/nobody handles/.test(message)}`));
  },
  "a second copy of the package": async () => {
    if (policy !== "never") await listenAsCopy();
    stray();
  },
  "a supervised actor beside a second copy": async (actor) => {
    await listenAsCopy();
    await actor.stray();
  },
  "a handler that was removed": (actor) => {
    process.on("unhandledRejection", say).off("unhandledRejection", say);
    return actor.stray();
  },
};

async function main(): Promise<void> {
  await pul.init({ logger });
  await PROGRAMS[program]?.(await Runner.spawn(options));
  // The runtimes report a rejection before any timer. But Bun still runs those that are due by then,
  // as the first one is on a busy machine.
  setTimeout(() => {
    setTimeout(() => {
      say("went on");
      process.exit();
    }, 10);
  }, 100);
}

// While a top-level await is pending, Bun reports an unhandled rejection but goes on.
if (import.meta.main) void main();
