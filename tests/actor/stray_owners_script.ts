/**
 * Leaves rejections unhandled in the code of each kind of owner. Test runners would report them, so
 * this needs a process of its own. It prints the name of each scene that has passed.
 */

import assert from "node:assert/strict";
import process from "node:process";
import * as pul from "../../mod.ts";
import { STRAY_REJECTION } from "../../lib/actors/actor/stray_rejections.ts";
import { ManualClock } from "../../lib/testing/mod.ts";
import { checkReplay } from "../../lib/testing/check_replay.ts";

type Fields = Readonly<Record<string, unknown>>;
type Code = () => unknown;

const QUICK = { restartPolicy: "on-failure", minBackoffMs: 0 } as const;
const logged: Fields[] = [];
const logger: pul.Logger = {
  ...pul.silentLogger,
  error: (message, fields = {}) => message === STRAY_REJECTION && logged.push(fields),
};

const turn = () => new Promise((resolve) => setTimeout(resolve, 1));
const never = () => new Promise<never>(() => {});

async function fail(error: unknown = new Error("stray")): Promise<never> {
  await undefined;
  throw error;
}

function stray(): void {
  void fail();
}

/** The next stray rejection that is logged. The test's timeout bounds the wait. */
async function nextLogged(): Promise<Fields> {
  while (logged.length === 0) await turn();
  return logged.shift()!;
}

const Callee = pul.remote(
  class Callee {
    id = Math.random();
    fail() {
      throw new pul.PulsingBusinessError(402, "declined");
    }
    async failLater() {
      await turn();
      this.fail();
    }
    async *items() {
      yield await this.failLater();
    }
    hang() {
      return never();
    }
  },
  { ...QUICK, module: import.meta.url },
);

const Account = pul.entity(
  class Account {
    state = { calls: 0 };
    leave() {
      stray();
      return ++this.state.calls;
    }
    callSelf(key: string): void {
      void pul.entity("Account").at(key).fail();
    }
    later() {
      return pul.context().schedule("soon", { afterMs: 0 }).leave();
    }
    fail() {
      throw new pul.PulsingBusinessError(402, "declined");
    }
  },
  { name: "Account" },
);

let spawned = 0;

/** Spawns a supervised actor that runs the given code. `instance` counts its objects from 1. */
async function supervised(hooks: Record<string, Code> = {}, options: pul.SupervisionOptions = {}) {
  let instances = 0;
  const first = (hook: string) => instances === 1 ? hooks[hook]?.() : undefined;
  const Runner = pul.remote(
    class Runner {
      constructor() {
        instances++;
        hooks["everyStart"]?.();
        first("construct");
      }
      onStart() {
        return first("onStart");
      }
      onTerminated() {
        first("onTerminated");
      }
      onStop() {
        first("onStop");
      }
      run(code: Code) {
        code();
      }
      runAndWait(code: Code) {
        return code();
      }
      *stream() {
        yield 1;
        yield stray();
      }
      batched(items: number[]) {
        stray();
        return items;
      }
      instance() {
        return instances;
      }
    },
    { ...QUICK, batch: { batched: { maxItems: 2 } }, ...options },
  );
  return await Runner.spawn({ name: `runner-${++spawned}` });
}

type Runner = Awaited<ReturnType<typeof supervised>>;

/** Asserts that the next stray rejection is the actor's, and which of its objects then runs. */
async function expectOwner(actor: Runner, instance: number): Promise<Fields> {
  const fields = await nextLogged();
  assert.equal(fields["actor"], actor.$ref.path);
  assert.equal(await actor.instance(), instance);
  return fields;
}

/** Asserts that the failure of a call that nobody awaits restarts the caller. */
async function expectCaller(call: Code, then?: Code): Promise<void> {
  const caller = await supervised({}, { restartOn: () => true });
  await caller.run(call);
  await then?.();
  await expectOwner(caller, 2);
}

async function inJob(queue: string, handler: Code): Promise<Fields> {
  await (await pul.queue.write(queue)).put({}, { jobId: "j" });
  await using _worker = await pul.queue.work(queue, () => void handler());
  return await nextLogged();
}

async function resolvedCallee(system: pul.ActorSystem) {
  const name = `callee-${++spawned}`;
  await Callee.spawn({ system, name });
  return await Callee.resolve(name, { timeoutMs: 60_000 });
}

/** The scenes by their rules. Each gets a second node. */
const SCENES: Record<string, (other: pul.ActorSystem) => Promise<void>> = {
  async "a method restarts its actor"() {
    const actor = await supervised();
    await actor.run(stray);
    const { method, error } = await expectOwner(actor, 2);
    assert.deepEqual([method, error], ["run", new Error("stray")]);
  },
  async "a reason that is no error restarts the actor"() {
    const actor = await supervised();
    await actor.run(() => fail("text"));
    await expectOwner(actor, 2);
  },
  async "a stream restarts its actor"() {
    const actor = await supervised();
    await Array.fromAsync(actor.stream()).catch(() => {});
    await expectOwner(actor, 2);
  },
  async "a batch restarts its actor"() {
    const actor = await supervised();
    await actor.batched([1]);
    await expectOwner(actor, 2);
  },
  async "a constructor restarts its actor, and not the spawner"() {
    const parent = await supervised();
    const child = await parent.runAndWait(() => supervised({ construct: stray })) as Runner;
    await expectOwner(child, 2);
    assert.equal(await parent.instance(), 1);
  },
  async "onStart restarts its actor"() {
    await expectOwner(await supervised({ onStart: stray }), 2);
  },
  async "an onStart that still waits fails the start"() {
    const onStart = () => Promise.resolve(stray()).then(never);
    await expectOwner(await supervised({ onStart }), 2);
  },
  async "an actor whose every start leaves one runs out of restarts"() {
    const actor = await supervised({ everyStart: stray });
    for (let start = 0; start < 4; start++) await nextLogged();
    await assert.rejects(actor.instance(), { kind: "actor-stopped" });
  },
  async "a poller that works between its rejections does not run out of restarts"() {
    const clock = new ManualClock();
    const system = await pul.actorSystem({ clock, logger, storage: "memory" });
    let poll = Promise.withResolvers<void>();
    class Poller {
      onStart() {
        poll = Promise.withResolvers();
        void poll.promise.then(stray);
      }
      ping() {
        return "alive";
      }
    }
    const poller = await system.spawnClass(Poller, QUICK);
    for (let round = 0; round < 6; round++) {
      await clock.advance(1_000);
      poll.resolve();
      await nextLogged();
      await clock.settle();
    }
    const answer = poller.ping();
    await clock.settle();
    assert.equal(await answer, "alive");
  },
  async "onTerminated restarts its actor"() {
    const actor = await supervised({ onTerminated: stray });
    const watched = await Callee.spawn();
    await actor.run(() => pul.context().watch(watched));
    await watched.$stop();
    await expectOwner(actor, 2);
  },
  async "onStop does not fail the successor"() {
    const actor = await supervised({ onStop: stray });
    await assert.rejects(actor.runAndWait(fail));
    await expectOwner(actor, 2);
  },
  async "a replaced object does not fail its successor"() {
    const actor = await supervised();
    const { promise, resolve } = Promise.withResolvers<void>();
    await actor.run(() => promise.then(stray));
    await assert.rejects(actor.runAndWait(fail));
    assert.equal(await actor.instance(), 2);
    resolve();
    await expectOwner(actor, 2);
  },
  async "several at once restart the actor once"() {
    const actor = await supervised();
    await actor.run(() => [stray(), stray(), stray()]);
    for (let count = 0; count < 3; count++) await expectOwner(actor, 2);
  },
  async "what restartOn excuses is only logged"() {
    const actor = await supervised();
    await actor.run(() => fail(new pul.PulsingBusinessError(402, "declined")));
    await expectOwner(actor, 1);
  },
  async "the abort of a caller that gives up is only logged"() {
    const actor = await supervised();
    const caller = new AbortController();
    const call = actor.$with({ signal: caller.signal }).runAndWait(async () => {
      caller.abort();
      await turn();
      void fail(pul.context().signal.reason);
    });
    await assert.rejects(call);
    await expectOwner(actor, 1);
  },
  async "a listener of a call's signal is the callee's, and not the caller's"() {
    const [caller, callee, abort] = [await supervised(), await supervised(), new AbortController()];
    const listen = () => {
      pul.context().signal.addEventListener("abort", stray);
      setTimeout(() => abort.abort(), 0);
      return never();
    };
    await caller.run(() =>
      callee.$with({ signal: abort.signal }).runAndWait(listen).catch(() => {})
    );
    await expectOwner(callee, 2);
    assert.equal(await caller.instance(), 1);
  },
  async "a listener of onStart's signal does not fail the successor"() {
    const onStart = () => pul.context().signal.addEventListener("abort", stray);
    const actor = await supervised({ onStart });
    await assert.rejects(actor.runAndWait(fail));
    await expectOwner(actor, 2);
  },
  async "a listener of a call's signal is the callee's when another call fails"() {
    const [caller, callee] = [await supervised(), await supervised()];
    const listen = () => {
      pul.context().signal.addEventListener("abort", stray);
      return never();
    };
    await caller.run(() => callee.runAndWait(listen).catch(() => {}));
    await assert.rejects(callee.runAndWait(fail));
    await expectOwner(callee, 2);
    assert.equal(await caller.instance(), 1);
  },
  async "a behaviour restarts with its first state"() {
    const counter = pul.stateful(0, (count, isBad: boolean, context) => {
      if (isBad) stray();
      context.reply(count + 1);
      return pul.next(count + 1);
    });
    const ref = await pul.spawn(counter, { name: "counter", ...QUICK });
    assert.equal(await ref.ask(true), 1);
    assert.equal((await nextLogged())["actor"], ref.path);
    assert.equal(await ref.ask(false), 1);
  },
  async "an awaited call's failure is none"() {
    const [caller, callee] = [await supervised(), await Callee.spawn()];
    await assert.rejects(caller.runAndWait(() => callee.failLater()), { code: 402 });
    await turn();
    assert.equal(await caller.instance(), 1);
  },
  async "a forgotten local call is the caller's"() {
    const callee = await Callee.spawn();
    await expectCaller(() => callee.fail());
    await expectCaller(() => callee.failLater());
    await expectCaller(() => callee.hang(), () => callee.$kill());
    await expectCaller(() => callee.fail());
    const named = await resolvedCallee(pul.getSystem());
    await named.$stop();
    await expectCaller(() => named.fail());
  },
  async "a forgotten call that is given up is the caller's"() {
    const callee = await Callee.spawn();
    await expectCaller(() => callee.$with({ timeoutMs: 1 }).hang());
    const [other, abort] = [await supervised(), new AbortController()];
    const call = () => callee.$with({ signal: abort.signal }).hang();
    await expectCaller(call, () => other.run(() => abort.abort(new Error("enough"))));
  },
  async "a forgotten call to another node is the caller's"(other) {
    const callee = await resolvedCallee(other);
    await expectCaller(() => callee.failLater());
    await expectCaller(() => callee.$with({ timeoutMs: 60_000 }).fail());
    await callee.$stop();
    await expectCaller(() => callee.fail());
  },
  async "a forgotten call to a thread is the caller's"() {
    const callee = await Callee.spawn({ placement: "worker" });
    await expectCaller(() => callee.fail());
  },
  async "a forgotten call to a pool is the caller's"() {
    await using pool = await Callee.pool({ size: 1 });
    await expectCaller(() => pool.failLater());
  },
  async "a forgotten call to an entity is the caller's"() {
    for (const key of "abcd") await expectCaller(() => Account.at(key).fail());
  },
  async "a forgotten read of a stream is the reader's"(other) {
    for (const callee of [await Callee.spawn(), await resolvedCallee(other)]) {
      await expectCaller(() => callee.items().next());
    }
  },
  async "a forgotten spawn of a child is the parent's"() {
    class Child {
      onStart() {
        return fail();
      }
    }
    await expectCaller(() => pul.context().spawn(Child));
  },
  async "a forgotten call of an entity to itself is logged"() {
    await Account.at("eve").callSelf("eve");
    assert.equal((await nextLogged())["method"], "callSelf");
  },
  async "a forgotten put is the writer's"() {
    const writer = await pul.queue.write("refusing");
    await expectCaller(() => writer.put({ value: stray }));
  },
  async "a callback of a topic is its subscriber's, and not the publisher's"() {
    const [subscriber, publisher] = [await supervised(), await supervised()];
    await using reader = await pul.topic.read("signups");
    await subscriber.run(() => reader.onMessage(stray));
    await reader.start();
    await publisher.runAndWait(async () => await (await pul.topic.write("signups")).publish(1));
    await expectOwner(subscriber, 2);
    assert.equal(await publisher.instance(), 1);
  },
  async "a callback for an eviction is its subscriber's"() {
    const subscriber = await supervised();
    await using reader = await pul.topic.read("evicting");
    reader.onMessage(() => fail());
    await subscriber.run(() => reader.onEvicted(stray));
    await reader.start();
    const writer = await pul.topic.write("evicting");
    for (let count = 0; count < 3; count++) await writer.publish(count, { mode: "wait-all" });
    await expectOwner(subscriber, 2);
  },
  async "a listener of onFailure belongs to the actor that has added it"() {
    const listener = await supervised();
    using _ = await listener.runAndWait(() => pul.getSystem().onFailure(stray)) as Disposable;
    await assert.rejects((await supervised({}, { maxRestarts: 0 })).runAndWait(fail));
    await expectOwner(listener, 2);
  },
  async "a loop over a subscription is its actor's"() {
    const follower = await supervised();
    await follower.run(async () => {
      for await (const _ of pul.getSystem().subscribe("followed")) return stray();
    });
    await Callee.spawn({ name: "followed" });
    await expectOwner(follower, 2);
  },
  async "a job's retryAfter is the job's"() {
    await (await pul.queue.write("retried")).put({});
    const retryAfter = () => (stray(), "never" as const);
    await using _worker = await pul.queue.work("retried", () => fail(), { retryAfter });
    assert.equal((await nextLogged())["queue"], "retried");
  },
  async "an entity logs it and keeps its state"() {
    const account = Account.at("ann");
    assert.equal(await account.leave(), 1);
    const { actor, method } = await nextLogged();
    assert.match(`${actor} ${method}`, /Account.*ann.* leave$/);
    await account.later();
    assert.equal((await nextLogged())["method"], "leave");
    assert.equal(await account.leave(), 3);
    await nextLogged();
  },
  async "a step logs it and succeeds"() {
    const Pay = pul.workflow("pay", (run) => run.step("charge", stray), { version: 1 });
    await Pay.at("bob").start();
    const { actor, method } = await nextLogged();
    assert.match(`${actor} ${method}`, /pay.*bob.* charge#1$/);
    await Pay.at("bob").result();
  },
  async "a branch of a workflow that fails early fails the run when it is awaited"() {
    const reservation = Promise.withResolvers<void>();
    const Order = pul.workflow("order", async (run) => {
      const pay = async () => {
        await run.step("pay", () => fail(new pul.PulsingBusinessError(402, "declined")));
      };
      const reserved = run.step("reserve", () => reservation.promise);
      const paid = pay();
      await reserved;
      await paid;
    }, { version: 1, system: pul.getSystem() }); // a move to the other node would replay the run
    await Order.at("cy").start();
    assert.match(`${(await nextLogged())["actor"]}`, /order.*cy/);
    // The check of such a run goes on too.
    const bytes = await new Response(Order.export()).bytes();
    assert.deepEqual(await checkReplay(Order, bytes), { checked: 1, mismatches: [] });
    await turn();
    reservation.resolve();
    await assert.rejects(Order.at("cy").result(), { code: 402 });
  },
  async "a job logs it"(other) {
    const { queue, jobId, attempt } = await inJob("mail", stray);
    assert.deepEqual([queue, jobId, attempt], ["mail", "j", 1]);
    for (const callee of [await Callee.spawn(), await resolvedCallee(other)]) {
      const name = `calls-${++spawned}`;
      assert.equal((await inJob(name, () => callee.failLater()))["queue"], name);
    }
  },
  async "a listener of a step's or a job's signal is theirs"() {
    const listen = ({ signal }: { signal: AbortSignal }) => {
      signal.addEventListener("abort", stray);
      return never();
    };
    const once = { timeoutMs: 1, attempts: 1 };
    const Slow = pul.workflow("slow", (run) => run.step("wait", listen, once), { version: 1 });
    await Slow.at("dan").start();
    assert.equal((await nextLogged())["method"], "wait#1");
    await (await pul.queue.write("slow")).put({});
    await using _worker = await pul.queue.work("slow", (_, job) => listen(job), once);
    assert.equal((await nextLogged())["queue"], "slow");
  },
  async "an actor that a job calls has its own"() {
    const actor = await supervised();
    assert.equal((await inJob("nested", () => actor.run(stray)))["actor"], actor.$ref.path);
  },
  async "one after the shutdown is logged"(other) {
    const actor = await supervised();
    const { promise, resolve } = Promise.withResolvers<void>();
    await actor.run(() => promise.then(stray));
    await Promise.all([other.shutdown(), pul.shutdown()]);
    resolve();
    assert.equal((await nextLogged())["actor"], actor.$ref.path);
  },
};

async function main(): Promise<void> {
  const options = { addr: "127.0.0.1:0", storage: "memory", logger } as const;
  const { addr } = await pul.init(options);
  const other = await pul.actorSystem({ ...options, seeds: [`${addr}`] });
  for (const [name, scene] of Object.entries(SCENES)) {
    await scene(other);
    assert.deepEqual(logged, []);
    process.stdout.write(`${name}\n`);
  }
  process.stdout.write("all scenes have passed\n", () => process.exit(0));
}

// While a top-level await is pending, Bun reports an unhandled rejection but goes on.
if (import.meta.main) void main();
