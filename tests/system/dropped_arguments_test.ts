/** An argument is used or refused, and what cannot be refused is warned of. */

import assert from "node:assert/strict";
import { connect } from "../../lib/client/mod.ts";
import { gateway } from "../../lib/gateway/mod.ts";
import * as pul from "../../mod.ts";
import { Writer } from "../cluster/seeker.ts";
import { test } from "../harness.ts";

const Counter = pul.remote(
  class Counter {
    value = 0;
    incr() {
      return ++this.value;
    }
    child(actor: never, options: never, ...rest: []) {
      return pul.context().spawn(actor, options, ...rest);
    }
  },
);
const Embedder = pul.python("never_read.py", "Embedder");
const receiver = { receive: () => "heard" };

/** A logger that keeps its warnings. */
function noting() {
  const warnings: [message: string, fields: pul.LogFields | undefined][] = [];
  const warn = (message: string, fields?: pul.LogFields) => void warnings.push([message, fields]);
  return { warnings, logger: { ...pul.silentLogger, warn } };
}

test("each form of spawn, pool and resolve refuses what stands in place of its options", async () => {
  const http = gateway({ actors: { counter: ["incr"] } }).fetch;
  await using system = await pul.init({ addr: "127.0.0.1:0", http, logger: pul.silentLogger });
  await using client = await connect(`http://${system.addr}`);
  const parent = await Counter.spawn({ name: "counter" });
  const spawns: Record<string, (options: never) => unknown> = {
    "Class.spawn": (options) => Counter.spawn(options),
    "Class.pool": (options) => Counter.pool(options),
    "spawn of a Python class": (options) => Embedder.spawn(options),
    "pool of a Python class": (options) => Embedder.pool(options),
    "pul.spawn": (options) => pul.spawn(receiver, options),
    "system.spawn": (options) => system.spawn(receiver, options),
    "system.spawnNamed": (options) => system.spawnNamed("one", receiver, options),
    "system.spawnNamedFactory": (options) =>
      system.spawnNamedFactory("one", () => receiver, options),
    "system.spawnClass": (options) => system.spawnClass(Counter, options),
    "context().spawn of a class": (options) => parent.child(Counter as never, options),
    "context().spawn of a receiver": (options) => parent.child(receiver as never, options),
  };
  const others: typeof spawns = {
    "spawning().with": (options) => system.spawning().with(options).spawn(receiver),
    "pul.mount": (options) => pul.mount({}, options),
    "Class.resolve": (options) => Counter.resolve("counter", options),
    "resolve of a Python class": (options) => Embedder.resolve("counter", options),
    "pul.resolve": (options) => pul.resolve("counter", options),
    "system.resolve": (options) => system.resolve("counter", options),
    "resolve of a client": (options) => client.resolve("counter", options),
  };
  const values = [10, 0, "counter", "", [10], [], true, new Date(), AbortSignal.abort(), () => {}];
  const actors = [parent, parent.$any(), parent.$ref];
  const advice = /Cannot use .* as the options of .*: expected an object of options, as in /;
  for (const [form, call] of Object.entries({ ...spawns, ...others })) {
    for (const [index, value] of [...values, ...form in spawns ? actors : []].entries()) {
      await assert.rejects(
        async () => await call(value as never),
        form === "resolve of a client" ? /Cannot set options: expected an object$/ : advice,
        `${form}, value ${index}`,
      );
    }
  }
  assert.deepEqual(system.allNamedActors().map(({ path }) => path), ["actors/counter"]);
});

test("false, and the index that map passes, count as no options", async () => {
  await using _system = await pul.init();
  await Counter.spawn({ name: "counter" });
  assert.equal(await (await Counter.spawn(false as never)).incr(), 1);
  const [found] = await Promise.all<pul.AnyProxy>(["counter"].map(pul.resolve as never));
  assert.equal(await found!.incr!(), 1);
  const [spawned] = await Promise.all<pul.ActorRef>([receiver].map(pul.spawn as never));
  assert.equal(await spawned!.ask("hi"), "heard");
});

test("bound forms of resolve and spawn still serve as the callback of map", async () => {
  await using system = await pul.init();
  await Counter.spawn({ name: "counter" });
  const [proxy] = await Promise.all<pul.AnyProxy>(
    ["counter"].map(Counter.resolve as never, Counter),
  );
  const [ref] = await Promise.all<pul.ActorRef>(["counter"].map(system.resolve as never, system));
  assert.equal(ref!.actorId, proxy!.$ref.actorId);
  const [spawned] = await Promise.all<pul.ActorRef>([receiver].map(system.spawn as never, system));
  assert.equal(await spawned!.ask("hi"), "heard");
});

test("each form of spawn and pool refuses arguments behind its options", async () => {
  await using system = await pul.init();
  const ten = [10] as unknown as [];
  const parent = await Counter.spawn({}, ...[undefined] as unknown as []);
  await Promise.all([{}, {}].map(Counter.spawn, Counter));
  const forms = [
    () => Counter.spawn({ name: "counter" }, ...ten),
    () => Counter.pool({}, ...ten),
    () => system.spawnClass(Counter, {}, ...ten),
    () => parent.child(Counter as never, {} as never, ...ten),
    () => Embedder.spawn({}, ...ten),
    () => Embedder.pool({}, ...ten),
  ];
  for (const form of forms) await assert.rejects(form, /Cannot use 10 after .* "args"/, `${form}`);
  assert.deepEqual(system.allNamedActors(), []);
});

test("pul.spawn of a class says how to spawn it", async () => {
  await using _system = await pul.init();
  await assert.rejects(pul.spawn(Counter as never), /, call Counter\.spawn\(\) instead$/);
  await assert.rejects(pul.spawn(Embedder as never), /, call Class\.spawn\(\) instead$/);
  await assert.rejects(pul.spawn(class Plain {} as never), /call pul\.remote\(Plain\)\.spawn\(\)/);
});

test("unmount refuses a spawned actor", async () => {
  await using system = await pul.actorSystem();
  const counter = await Counter.spawn({ system, name: "counter" });
  system.unmount("nobody");
  assert.throws(() => system.unmount("counter"), TypeError);
  assert.equal(await counter.incr(), 1);
});

const NAMINGS: Record<string, (system: pul.ActorSystem, name: string) => unknown> = {
  "a named actor": (system, name) => Counter.spawn({ system, name }),
  "a mount": (system, name) => system.mount({}, { name }),
  "a named actor in a worker": (system, name) =>
    Writer.spawn({ system, name, placement: "worker" }),
};

for (const [what, give] of Object.entries(NAMINGS)) {
  test(`a visitor warns once that no other node finds ${what}`, async () => {
    const { warnings, logger } = noting();
    await using member = await pul.actorSystem({ addr: "127.0.0.1:0", logger });
    await using system = await pul.actorSystem({ seeds: [member.addr!], logger });
    await give(member, "found");
    await Counter.spawn({ system, name: "own", public: false });
    await Writer.spawn({ system, name: "placed", placement: "remote" });
    await (await system.topic.write("news")).publish("the runtime's actors are no reason");
    assert.deepEqual([...warnings], []);
    await give(system, "one");
    await give(system, "two");
    assert.deepEqual(warnings.map(([, fields]) => fields?.actor), ["actors/one"]);
    assert.match(warnings[0]![0], /its node is a visitor: pass "addr"/);
  });
}

test("a factory in place of a transport or a logger is refused", async () => {
  await assert.rejects(
    pul.actorSystem({ transport: pul.tcp as never }),
    /to a function: expected "tcp"/,
  );
  await assert.rejects(pul.actorSystem({ logger: pul.consoleLogger as never }), TypeError);
  await using _ = await pul.actorSystem({ logger: Object.assign(() => {}, pul.silentLogger) });
});

test("labels with a wrong separator or with quotes are refused", async () => {
  const wrong = [
    "gpu=a100 zone=eu",
    "gpu=a100;zone=eu",
    "gpu=a100; zone=eu",
    'gpu="a100"',
    "gpu='a'",
  ];
  const start = (text: string) => pul.init({ environment: new Map([["PULSING_LABELS", text]]) });
  for (const text of wrong) await assert.rejects(start(text), TypeError);
  await assert.rejects(pul.actorSystem({ labels: { gpu: "a100 zone=eu" } }), TypeError);
  for (const text of ["gpu=RTX 4090", "key=YQ==", 'screen=27"']) {
    await using system = await start(text);
    assert.equal(Object.keys(system.members()[0]!.labels!).length, 1);
  }
});

test("a mistyped limit gets the nearest name, and any other word all names", async () => {
  const start = (name: string) => pul.actorSystem({ limits: { [name]: 1 } });
  await assert.rejects(start("maxPendingCall"), /: did you mean "maxPendingCalls"\?$/);
  await assert.rejects(start("MAILBOX_CAPACITY"), /: did you mean "mailboxCapacity"\?$/);
  await assert.rejects(start("shutdownTimeout"), /: did you mean "shutdownTimeoutMs"\?$/);
  await assert.rejects(start("callTimeoutMs"), /: move it out of "limits"$/);
  await assert.rejects(start("colour"), /expected one of .*maxPendingCalls/);
});

test("a text in place of other options, and a class in place of a name, say what is expected", async () => {
  const expected = /: expected an object with any of /;
  await assert.rejects(async () => await pul.init("127.0.0.1:0" as never), expected);
  await using system = await pul.actorSystem();
  const counter = await Counter.spawn({ system });
  await assert.rejects(counter.$stop("counter" as never), expected);
  await assert.rejects(system.resolve(Counter as never), /as in Class\.resolve\("shop"\)$/);
});

test("transfer without its list shows the right call", () => {
  const wrong = () => pul.transfer(new ArrayBuffer(1), undefined as never);
  assert.throws(wrong, /as in transfer\(bytes, \[bytes\.buffer\]\)/);
});
