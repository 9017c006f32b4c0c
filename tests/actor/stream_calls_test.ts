/** The call of a streaming method has the methods of a stream, on every kind of proxy. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { eventually, test } from "../harness.ts";
import { assertStreamMethods } from "./stream_methods.ts";
import { unhandled } from "./unhandled.ts";

class Talker {
  #running = 0;
  async *words(): AsyncGenerator<string> {
    this.#running++;
    try {
      for (;;) yield await Promise.resolve("word");
    } finally {
      this.#running--;
    }
  }
  plain(): AsyncGenerator<string> {
    return this.words();
  }
  /** The default value fails the call itself. An error in the body would wait for `next()`. */
  async *broken(word: string = assert.fail("no words")): AsyncGenerator<string> {
    yield await Promise.resolve(word);
  }
  running(): number {
    return this.#running;
  }
}

type Talking = Pick<pul.ActorProxy<Talker>, "words" | "plain" | "broken" | "running">;

/** Two nodes. The first has a `Talker` named "talker". */
async function start() {
  const options = { addr: "127.0.0.1:0", logger: pul.silentLogger };
  const home = await pul.actorSystem({ storage: "memory", ...options });
  const other = await pul.actorSystem({ storage: "memory", ...options, seeds: [home.addr!] });
  const Stored = pul.entity(class Stored extends Talker {}, {
    name: "Stored",
    system: home,
    backend: "memory",
  });
  return {
    Stored,
    home,
    other,
    talker: await home.spawnClass(Talker, { name: "talker" }),
    async [Symbol.asyncDispose]() {
      await other.shutdown();
      await Stored[Symbol.asyncDispose]();
      await home.shutdown();
    },
  };
}

/** The type of `resolve<typeof Talker>`, for a proxy without the class. */
function typed(proxy: pul.AnyProxy): Talking {
  return proxy as unknown as Talking;
}

async function byType(system: pul.ActorSystem): Promise<Talking> {
  return typed((await system.resolve("talker", { timeoutMs: 20_000 })).asAny());
}

const Pooled = pul.remote(class Pooled extends Talker {});

const PROXIES: Record<string, (rig: Awaited<ReturnType<typeof start>>) => Promise<Talking>> = {
  "a proxy with the class": ({ talker }) => Promise.resolve(talker),
  "a proxy by type": ({ home }) => byType(home),
  "a proxy by type of another node": ({ other }) => byType(other),
  "a proxy with options": ({ talker }) =>
    Promise.resolve(typed(talker.$any().$with({ timeoutMs: 20_000 }))),
  "a proxy from a message": async ({ home, other, talker }) => {
    await home.spawn({ receive: () => talker.$any() }, { name: "giver" });
    const giver = await other.resolve("giver", { timeoutMs: 20_000 });
    return await giver.ask("talker") as Talking;
  },
  "a pool": ({ home }) => Pooled.pool({ system: home, size: 1 }),
  "a pool's member by type": async ({ home }) =>
    typed((await Pooled.pool({ system: home, size: 1 })).$members()[0]!.$any()),
  "an entity": ({ Stored }) => Promise.resolve(Stored.at("a")),
  "an entity by type": ({ home, Stored }) =>
    Promise.resolve(pul.entity<typeof Stored>("Stored").at("a", { system: home })),
};

for (const [kind, proxyOf] of Object.entries(PROXIES)) {
  test(`a streaming call of ${kind} has the methods of a stream`, async () => {
    await using rig = await start();
    const proxy = await proxyOf(rig);
    await assertStreamMethods(() => proxy.words(), "word");
    await (await proxy.plain()).cancel();
    for await (const _ of proxy.plain()) break;
    await eventually(async () => await proxy.running() === 0);
  });

  test(`a failing call of ${kind} that is cancelled unread is no unhandled rejection`, async () => {
    await using rig = await start();
    const proxy = await proxyOf(rig);
    assert.deepEqual(await unhandled(() => proxy.broken().cancel()), []);
    await assert.rejects(proxy.broken().next(), /no words/);
  });
}

test("a second loop over the call of a plain method continues where the first one stopped", async () => {
  await using system = await pul.actorSystem();
  const counter = await system.spawnClass(
    class Counter {
      count() {
        return (async function* () {
          yield* [1, 2, 3];
        })();
      }
    },
  );
  const call = counter.count();
  assert.equal((await call[Symbol.asyncIterator]().next()).value, 1);
  assert.deepEqual(await Array.fromAsync(call), [2, 3]);
  assert.deepEqual(await Array.fromAsync(call), []);
});

test("a streaming call by type is a real promise, and is sent at once", async () => {
  await using rig = await start();
  const proxy = await byType(rig.home);
  const sent: unknown[] = [];
  rig.home.use((call, next) => {
    if (call.direction === "outgoing") sent.push(call.method);
    return next();
  });
  const call = proxy.words();
  assert.equal(Object.getPrototypeOf(call), Promise.prototype);
  await eventually(() => sent.includes("words"));
  await call.cancel();
  assert.equal((await (await call).next()).done, true);
});
