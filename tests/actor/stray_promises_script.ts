/**
 * Lets each kind of owner forget each kind of promise that the package hands out, and prints the
 * pairs whose rejection goes to somebody else. Test runners would report the rejections, so this
 * needs a process of its own.
 */

import process from "node:process";
import * as pul from "../../mod.ts";
import { STRAY_REJECTION } from "../../lib/actors/actor/stray_rejections.ts";
import { StreamMessage } from "../../lib/system/messaging.ts";
import { onFatalRejection } from "../../lib/base/platform/fatal_rejections.ts";

type Code = () => unknown;

/** Prepares a failure. `begin` returns the promise; the main program then runs `fail`. */
type Case = (other: pul.ActorSystem) => Promise<Code | { begin: Code; fail: Code }> | Code;

/** The log's fields for each stray rejection, or "nobody". */
const blamed: string[] = [];
const logger: pul.Logger = {
  ...pul.silentLogger,
  error(message, fields = {}) {
    if (message === STRAY_REJECTION) blamed.push(`${fields["actor"] ?? fields["queue"]}`);
  },
};

const turn = () => new Promise((resolve) => setTimeout(resolve, 1));
const never = () => new Promise<never>(() => {});
const BAD = { unknown: true } as never;
const ONE = { size: 1, placement: "local" } as const;
const SOON = { timeoutMs: 1 };
let names = 0;
const newName = () => `name-${++names}`;

function decline(): never {
  throw new pul.PulsingBusinessError(402, "declined");
}

class Failing {
  fail() {
    decline();
  }
  async failLater() {
    await turn();
    decline();
  }
  async *items() {
    yield await this.failLater();
  }
  take(_value: unknown) {}
  hang() {
    return never();
  }
}

const Callee = pul.remote(
  class Callee extends Failing {
    constructor(failsIn?: "constructor" | "onStart") {
      super();
      if (failsIn === "constructor") decline();
      if (failsIn === "onStart") Object.assign(this, { onStart: this.failLater });
    }
  },
  { module: import.meta.url },
);

const Account = pul.entity(
  class Account extends Failing {
    state = {};
  },
  { name: "Account" },
);

const Batched = pul.remote(class Batched extends Failing {}, { batch: { fail: { maxItems: 2 } } });
const Declined = pul.workflow("declined", (_run, _value?: unknown) => decline(), { version: 1 });

/** The code that the next owner runs. Entities, runs and jobs cannot get it as an argument. */
let forget: Code = () => {};

const Forgetful = pul.remote(
  class Forgetful {
    constructor(isEarly = false) {
      if (isEarly) forget();
    }
    run() {
      forget();
    }
  },
  { restartPolicy: "on-failure", restartOn: () => false },
);

class Cart {
  state = { calls: 0 };
  run() {
    forget();
  }
  change() {
    this.state.calls++;
    forget();
  }
}

/**
 * Each runs `forget` as an owner of that name. Only `system` hosts the entities and runs: one that
 * moves to another node leaves no stray rejection, and the script would wait for ever.
 */
function ownersIn(system: pul.ActorSystem): Record<string, (name: string) => Promise<unknown>> {
  const carts = pul.entity(Cart, { name: "Cart", system });
  const runs = pul.workflow("stepping", (run) => run.step("one", () => void forget()), {
    version: 1,
    system,
  });
  return {
    "an actor": async (name) => await (await Forgetful.spawn({ name })).run(),
    "a constructor": (name) => Forgetful.spawn({ name, args: [true] }),
    "an entity": (name) => carts.at(name).run(),
    "an entity after a change": (name) => carts.at(name).change(),
    "a step": (name) => runs.at(name).start(),
    async "a job"(name) {
      const { promise, resolve } = Promise.withResolvers();
      await (await pul.queue.write(name, { numBuckets: 1 })).put({});
      await using _worker = await pul.queue.work(name, () => resolve(forget()));
      await promise;
    },
  };
}

async function named(system: pul.ActorSystem) {
  const name = newName();
  await Callee.spawn({ system, name });
  return await Callee.resolve(name, { timeoutMs: 60_000 });
}

/** Calls that fail in several ways, for one kind of callee. */
function calls(
  kind: string,
  // deno-lint-ignore no-explicit-any -- proxies of actors, pools and entities differ in type
  make: (other: pul.ActorSystem) => any,
): Record<string, Case> {
  const ofCallee = (call: (callee: pul.ActorProxy<Failing>) => unknown): Case => async (other) => {
    const callee = await make(other);
    return () => call(callee);
  };
  return {
    [`a call of ${kind}`]: ofCallee((callee) => callee.fail()),
    [`a slow call of ${kind}`]: ofCallee((callee) => callee.failLater()),
    [`a timeout of ${kind}`]: ofCallee((callee) => callee.$with(SOON).hang()),
    [`a stream of ${kind}`]: ofCallee((callee) => callee.items().next()),
  };
}

/** A pool whose only member is busy until `release` is called. */
async function busyPool() {
  const { promise, resolve: release } = Promise.withResolvers<void>();
  const pool = await pul.remote(
    class Busy extends Failing {
      wait() {
        return promise;
      }
    },
  ).pool(ONE);
  pool.wait().catch(() => {});
  return { pool, release };
}

const CASES: Record<string, Case> = {
  ...calls("an entity", () => Account.at(newName())),
  ...calls("an actor", () => Callee.spawn()),
  ...calls("a name", () => named(pul.getSystem())),
  ...calls("another node", named),
  ...calls("a pool", () => Callee.pool(ONE)),
  ...calls("a member", async () => (await Callee.pool(ONE)).$members()[0]),
  async "a call of a thread"() {
    const callee = await Callee.spawn({ placement: "worker" });
    return () => callee.fail();
  },
  async "a call of a batch"() {
    const callee = await Batched.spawn();
    return () => (callee.fail as (items: number[]) => unknown)([1]);
  },
  async "a call that cannot be sent"(other) {
    const callee = await named(other);
    return () => callee.take(decline);
  },
  async "a call through an interceptor"() {
    const callee = await Callee.spawn();
    const interceptor = pul.getSystem().use((_call, next) => next());
    return { begin: () => callee.failLater(), fail: () => interceptor[Symbol.dispose]() };
  },
  async "a call of a stopped actor"() {
    const callee = await Callee.spawn();
    await callee.$stop();
    return () => callee.fail();
  },
  async "a call of a name that is gone"(other) {
    const callee = await named(other);
    await callee.$stop();
    return () => callee.fail();
  },
  async "a call of an actor that is killed"() {
    const callee = await Callee.spawn();
    return { begin: () => callee.hang(), fail: () => callee.$kill() };
  },
  async "a call that waits for a pool"() {
    const { pool, release } = await busyPool();
    return { begin: () => pool.fail(), fail: release };
  },
  async "a call that waits for a pool that is killed"() {
    const { pool } = await busyPool();
    return { begin: () => pool.fail(), fail: () => pool.$kill() };
  },
  async "$map"() {
    const pool = await Callee.pool(ONE);
    return () => pool.$map([1], (member) => member.fail()).next();
  },
  "a pool's start": () => () => Callee.pool({ ...ONE, args: ["onStart"] }),
  "a spawn with a bad option": () => () => Callee.spawn(BAD),
  "a spawn that fails in the constructor": () => () => Callee.spawn({ args: ["constructor"] }),
  "a spawn that fails in onStart": () => () => Callee.spawn({ args: ["onStart"] }),
  "a named spawn": () => () => Callee.spawn({ name: newName(), args: ["onStart"] }),
  "a unique spawn": () => () => Callee.spawn({ name: newName(), unique: true, args: ["onStart"] }),
  "a spawn on another node": ({ nodeId }) => () =>
    Callee.spawn({ placement: nodeId, args: ["onStart"] }),
  "a spawn of a receiver": () => () => pul.getSystem().spawn(decline),
  async "a stop that takes too long"() {
    const callee = await Callee.spawn();
    callee.hang().catch(() => {});
    return () => callee.$with(SOON).$stop({ drain: true });
  },
  "a stop of a bad name": () => () => pul.getSystem().stop(1 as never),
  "resolve": () => () => pul.resolve("nobody", SOON),
  "a class's resolve": () => () => Callee.resolve("nobody", SOON),
  "a builder's resolve": () => () => pul.getSystem().resolving().resolve("nobody"),
  "refer": () => () => pul.refer("0".repeat(32)),
  "an entity's changes": () => () =>
    Account.at(newName()).$with({ signal: AbortSignal.abort() }).$changes().next(),
  async "a write that waits for a stream's reader"() {
    const { message, writer } = StreamMessage.create<number>("Numbers", { bufferSize: 1 });
    await writer.write(1);
    return { begin: () => writer.write(2), fail: () => message.stream().cancel() };
  },
  "an entity's keys": () => () =>
    Account.keys({ signal: AbortSignal.abort() })[Symbol.asyncIterator]().next(),
  "an entity's import": () => () => Account.import(new Uint8Array(9)),
  "a run's start": () => () => Declined.at(newName()).start(decline),
  "a run's send": () => () => Declined.at(newName()).send("go", decline),
  async "a run's result"() {
    const run = Declined.at(newName());
    await run.start();
    return () => run.result();
  },
  "a run's output": () => () => Declined.at(newName()).$with(SOON).output().next(),
  "a run's retry": () => () => Declined.at(newName()).retry(),
  "a queue's write": () => () => pul.queue.write(newName(), BAD),
  async "a put of a bad record"() {
    const writer = await pul.queue.write(newName());
    return () => writer.put({ decline });
  },
  async "a put that is given up"() {
    const writer = await pul.queue.write(newName());
    return () => writer.put({}, { signal: AbortSignal.abort() });
  },
  async "a job's removal"() {
    const writer = await pul.queue.write(newName());
    return () => writer.remove("job", { signal: AbortSignal.abort() });
  },
  async "a get"() {
    const reader = await pul.queue.read(newName());
    return () => reader.get({ signal: AbortSignal.abort() });
  },
  async "a commit"() {
    const reader = await pul.queue.read(newName());
    return () => reader.commit();
  },
  async "a publish"() {
    const writer = await pul.topic.write(newName());
    await writer.close();
    return () => writer.publish(1, { mode: "wait-all" });
  },
  async "a fire-and-forget publish of a value that cannot be sent"() {
    const writer = await pul.topic.write(newName());
    return () => writer.publish(() => {});
  },
  async "a fire-and-forget publish to a closed writer"() {
    const writer = await pul.topic.write(newName());
    await writer.close();
    return () => writer.publish(1);
  },
  async "a publish that takes too long"() {
    const name = newName();
    const reader = await pul.topic.read(name);
    reader.onMessage(never);
    await reader.start();
    const writer = await pul.topic.write(name);
    return () => writer.publish(1, { mode: "wait-all", ...SOON });
  },
};

/** Who gets the rejection of the promise that an owner forgets. */
async function whoIsBlamed(own: () => Promise<unknown>, prepared: Awaited<ReturnType<Case>>) {
  const { begin, fail } = "begin" in prepared ? prepared : { begin: prepared, fail: turn };
  const begun = Promise.withResolvers<void>();
  forget = () => {
    void begin();
    begun.resolve();
  };
  await Promise.all([own(), begun.promise]);
  await turn();
  await fail();
  while (blamed.length === 0) await turn(); // the test's timeout bounds the wait
  return blamed.splice(0);
}

async function main(): Promise<void> {
  const options = { addr: "127.0.0.1:0", storage: "memory", logger } as const;
  const system = await pul.init(options);
  const owners = ownersIn(system);
  const other = await pul.actorSystem({ ...options, seeds: [`${system.addr}`] });
  await Forgetful.spawn(); // so that the package's taker comes first
  onFatalRejection(() => blamed.push("nobody") > 0);
  for (const [promise, prepare] of Object.entries(CASES)) {
    for (const [owner, own] of Object.entries(owners)) {
      const name = `${newName()}-owner`;
      const who = await whoIsBlamed(() => own(name), await prepare(other));
      if (who.length > 1 || !who[0]?.includes(name)) {
        process.stdout.write(`${owner} forgets ${promise}: ${who}\n`);
      }
    }
  }
  process.stdout.write("done\n", () => process.exit(0));
}

// While a top-level await is pending, Bun reports an unhandled rejection but goes on.
if (import.meta.main) void main();
