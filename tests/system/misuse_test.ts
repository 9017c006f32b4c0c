/** Functions and options of a user that do not keep their contract. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { unhandled } from "../actor/unhandled.ts";
import { test } from "../harness.ts";

const logger = pul.silentLogger;

test("a rejected reply that a throw takes the place of is no unhandled rejection", async () => {
  await using system = await pul.actorSystem({ logger });
  const ref = await system.spawn(pul.stateless((_message, context) => {
    context.reply(Promise.reject(new Error("dropped")));
    throw new Error("thrown");
  }));
  const rejections = await unhandled(() => assert.rejects(ref.ask(1), /thrown/));
  assert.deepEqual(rejections, []);
});

test("async functions where sync ones are expected fail what they were asked, and nothing else", async () => {
  await using system = await pul.actorSystem({ logger });
  await system.spawn({ receive: () => 1 }, { name: "some" });
  const wrong = () => Promise.reject(new Error("async"));
  const lazy = system.resolving().policy({ choose: wrong as never }).lazy("some");
  class Failing {
    fail(): never {
      throw new Error("on purpose");
    }
  }
  const restartOn = wrong as never;
  const options = { name: "f", restartPolicy: "on-failure", maxRestarts: 0, restartOn } as const;
  const failing = await system.spawnClass(Failing, options);
  const rejections = await unhandled(async () => {
    await assert.rejects(lazy.ask(1), /not one of the candidates/);
    await assert.rejects(system.spawn(wrong as never), /has no receive/);
    await assert.rejects(failing.fail(), /on purpose/);
    await assert.rejects(failing.fail(), { kind: "actor-stopped" }); // it counted as a failure
  });
  assert.deepEqual(rejections, []);
});

test("a policy that changes its candidates fails its call and blocks nobody", async () => {
  await using system = await pul.actorSystem({ logger });
  await system.spawn({ receive: () => 1 }, { name: "some" });
  const choose = (candidates: unknown[]) => candidates.splice(0)[0];
  const lazy = system.resolving().policy({ choose: choose as never }).lazy("some");
  await assert.rejects(lazy.ask(1), TypeError);
});

test("misuse is refused at once: interceptors, policies, handlers, options and changes", async () => {
  await using system = await pul.actorSystem({ logger });
  class Subject {
    hi(): string {
      return "hi";
    }
    late(): void {
      pul.context().delayed(undefined as never).hi();
    }
    watch(): void {
      pul.context().watch(null as never);
    }
  }
  const subject = await system.spawnClass(Subject);
  assert.throws(() => system.use(5 as never), TypeError);
  assert.throws(() => system.resolving().policy({} as never), TypeError);
  assert.throws(() => pul.stateful(0, 5 as never), TypeError);
  assert.throws(() => pul.stateless(5 as never), TypeError);
  assert.throws(() => pul.SupervisionSpec.onFailure().maxRestarts(-1), RangeError);
  assert.throws(() => subject.$with(null as never), TypeError);
  assert.throws(() => subject.$with({ timeoutMs: NaN }), /NaN/);
  await assert.rejects(subject.late(), /undefined as "delayMs"/);
  await assert.rejects(subject.watch(), /expected a reference or a proxy/);
  for (const changes of [null, { args: [] }]) {
    using _interceptor = system.use((_call, next) => next(changes as never));
    await assert.rejects(subject.hi(), /Cannot (change|set)/);
  }
});
