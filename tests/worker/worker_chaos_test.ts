/** Anything at any time, in any thread: every call is settled, every end is told, nothing is left. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { eventually, test } from "../harness.ts";
import { Counter, Fragile, Relay } from "./worker_actors.ts";

const placement = "worker";
const STEPS = 400;
const NAMES = ["a", "b", "c"];

/** Kinds that a call or a spawn may fail with while actors and threads come and go. */
const EXPECTED: ReadonlySet<string> = new Set([
  "actor-stopped",
  "actor-exists",
  "actor-not-found",
  "call-interrupted",
  "node-lost",
  "node-unreachable",
  "no-instance",
  "spawn-failed",
  "stream-closed",
  "timeout",
  "actor-error",
  "method-not-found",
]);

for (const seed of [1, 2, 3]) {
  test(`worker chaos: seed ${seed}: all is settled, told and gone in the end`, async () => {
    const random = pul.seededRandom(seed);
    const below = (n: number) => random.next() % n;
    const logger = pul.silentLogger;
    const system = await pul.actorSystem({
      workers: 2,
      logger,
      limits: { shutdownTimeoutMs: 2_000 },
    });
    const actors: pul.AnyProxy[] = [];
    const work: Promise<unknown>[] = [];
    const unexpected: unknown[] = [];
    const told = new Map<string, number>();
    const watcher = await system.spawn({
      receive: (actor, context) => context.watch(actor as pul.AnyProxy),
      onTerminated: ({ id }) => void told.set(id, (told.get(id) ?? 0) + 1),
    });
    const note = (error: unknown) => {
      if (error instanceof DOMException && error.name === "TimeoutError") return; // a spawn's signal
      if (!pul.isPulsingError(error) || !EXPECTED.has(error.kind)) unexpected.push(error);
    };
    const run = (one: Promise<unknown>) => work.push(one.catch(note));
    const any = () => actors[below(actors.length)];
    const keep = async (spawning: Promise<{ readonly $ref: pul.ActorRef }>) => {
      const actor = (await spawning).$ref.asAny();
      told.set(actor.$ref.actorId, 0);
      await watcher.ask(actor);
      actors.push(actor);
    };
    const options = () => ({
      system,
      placement,
      ...(below(3) === 0 && { name: NAMES[below(3)]! }),
      ...(below(4) === 0 && { signal: AbortSignal.timeout(below(5)) }),
    } as const);
    const steps: (() => void)[] = [
      () => run(keep(Fragile.spawn({ ...options(), maxRestarts: 2 }))),
      () => run(keep(Counter.spawn(options()))),
      () => run(keep(Relay.spawn(options()))),
      () => run(any()?.child?.(NAMES[below(3)]) as Promise<unknown>),
      () => run(any()?.incr?.() as Promise<unknown>),
      () => run(any()?.callOther?.(any(), "incr") as Promise<unknown>),
      () => run(any()?.callByName?.(NAMES[below(3)], "incr") as Promise<unknown>),
      () => run(any()?.$with({ timeoutMs: below(20) }).hang?.() as Promise<unknown>),
      () => run(any()?.fail?.("no") as Promise<unknown>),
      () => run(readSome(any(), below(20))),
      () => run(system.stop(any()?.$ref.actorId ?? "nobody")),
      () => system.kill(any()?.$ref.actorId ?? "nobody"),
      () => run(system.stop(NAMES[below(3)]!)),
      () => below(8) === 0 && void run(any()?.crash?.("throw") as Promise<unknown>),
    ];
    run(keep(Relay.spawn({ system, placement })));
    await Promise.all(work);
    for (let step = 0; step < STEPS; step++) {
      steps[below(steps.length)]!();
      if (below(3) === 0) await new Promise((resolve) => setTimeout(resolve, below(4)));
    }
    let isSettled = false;
    void Promise.all(work).then(() => isSettled = true);
    await eventually(() => isSettled, { timeoutMs: 20_000, what: "every call settled" });
    for (const actor of actors) run(system.stop(actor.$ref.actorId));
    await Promise.all(work);
    await eventually(() => [...told.values()].every((times) => times === 1), {
      what: "every end told once",
    });
    const core = (await system.resolve("system/core")).asType(pul.SystemActor);
    const left = (await core.actors()).filter(({ className }) => className?.startsWith("Worker"));
    assert.deepEqual(unexpected, []);
    const startedAt = performance.now();
    await system.shutdown();
    assert.ok(performance.now() - startedAt < 4_000);
    assert.ok(left.every(({ path }) => path !== undefined), "only named children are left");
  }, { tier: "timed" });
}

async function readSome(actor: pul.AnyProxy | undefined, n: number): Promise<void> {
  for await (const one of actor?.countTo?.(1_000) as AsyncIterable<number>) if (one >= n) break;
}
