/** `keepTrying`, and what `keepOpen` shares with it. Its pauses pass in simulated time. */

import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import * as client from "../../lib/client/mod.ts";
import { simulate } from "../../lib/testing/mod.ts";
import * as pul from "../../mod.ts";
import { eventually, test } from "../harness.ts";
import { outcomeOf } from "./one_node.ts";

const LOST = new pul.PulsingRuntimeError("Cannot call: lost", {
  kind: "node-lost",
  retryable: true,
});

test("keepTrying throws the last error after retryForMs, on a node and in the client", async () => {
  await simulate({ name: "keepTrying", seeds: 1 }, async (_, run) => {
    await run.start(1);
    for (const { keepTrying } of [pul, client]) {
      for (const [retryForMs, expectedMs] of [[undefined, 60_000], [3_200, 3_200], [0, 0]]) {
        const began = performance.now();
        const trying = keepTrying(() => Promise.reject(LOST), { retryForMs });
        await assert.rejects(trying, (thrown) => thrown === LOST);
        assert.equal(Math.round(performance.now() - began), expectedMs);
      }
    }
  });
});

type Keep = (attempt: () => Promise<never>, options: pul.KeepOpenOptions) => Promise<unknown>;

const KEPT: Record<string, Keep> = {
  keepTrying: pul.keepTrying,
  keepOpen: (open, options) => pul.keepOpen(open, options).next(),
};

for (const [kept, keep] of Object.entries(KEPT)) {
  test(`${kept} ends with the method, step or job that it is part of, however that is aborted`, async () => {
    await using system = await pul.actorSystem({ storage: "memory", logger: pul.silentLogger });
    let began = Promise.withResolvers<{ trying: Promise<unknown>; signal: AbortSignal }>();
    function tryFor(signal: AbortSignal): Promise<unknown> {
      const trying = keep(() => Promise.reject(LOST), { signal: new AbortController().signal });
      began.resolve({ trying, signal });
      return trying;
    }
    class Trier {
      go() {
        return tryFor(pul.context().signal);
      }
    }
    async function abortCall(proxy: { $with(options: pul.CallOptions): Trier }): Promise<void> {
      const controller = new AbortController();
      const call = proxy.$with({ signal: controller.signal }).go();
      await began.promise;
      controller.abort();
      await assert.rejects(call);
    }
    await using Triers = pul.entity(Trier, { name: "Trier", system });
    await using Hasty = pul.entity(class Hasty extends Trier {}, {
      name: "Hasty",
      system,
      maxCallMs: 200,
    });
    await using Trial = pul.workflow(
      "trial",
      (run) => run.step("try", ({ signal }) => tryFor(signal)),
      { system },
    );
    await using Late = pul.workflow(
      "late",
      (run) => run.step("try", ({ signal }) => tryFor(signal), { timeoutMs: 200, attempts: 1 }),
      { system },
    );
    await using jobs = await system.queue.write("jobs");
    await using _worker = await system.queue.work("jobs", (_, { signal }) => tryFor(signal), {
      timeoutMs: 200,
      attempts: 1,
    });
    const cases = {
      "a timeout of the step": async () => {
        await Late.at("one").start();
        await began.promise;
      },
      "a timeout of the job": async () => {
        await jobs.put({});
        await began.promise;
      },
      "a signal": async () => abortCall(await system.spawnClass(Trier)),
      "a signal, in an entity": () => abortCall(Triers.at("one")),
      "a timeout": async () =>
        assert.rejects((await system.spawnClass(Trier)).$with({ timeoutMs: 200 }).go()),
      "maxCallMs": () => assert.rejects(Hasty.at("one").go()),
      "a kill during a call without options": async () => {
        const trier = await system.spawnClass(Trier);
        await Promise.all([assert.rejects(trier.go()), began.promise.then(() => trier.$kill())]);
      },
      "a cancel of the run": async () => {
        await Trial.at("one").start();
        await began.promise;
        await Trial.at("one").cancel();
      },
    };
    for (const [name, abort] of Object.entries(cases)) {
      began = Promise.withResolvers();
      await abort();
      const { trying, signal } = await began.promise;
      await assert.rejects(trying, (thrown) => signal.aborted && thrown === signal.reason, name);
    }
  });

  test(`${kept} goes on after its method, step or job has finished`, async () => {
    await using system = await pul.actorSystem({ storage: "memory" });
    const leave = new AbortController();
    const left: Promise<unknown>[] = [];
    const begin = () =>
      void left.push(outcomeOf(keep(() => Promise.reject(LOST), { signal: leave.signal })));
    const actor = await system.spawnClass(
      class {
        onStart() {
          begin();
        }
        async go() {
          begin();
          await Promise.resolve();
        }
      },
    );
    await actor.go();
    await actor.$with({ timeoutMs: 60_000 }).go();
    await actor.$kill();
    {
      await using Quick = pul.workflow("quick", (run) => run.step("go", begin), { system });
      await Quick.at("one").start();
      await Quick.at("one").result();
      await using jobs = await system.queue.write("jobs");
      await using _worker = await system.queue.work("jobs", begin);
      await jobs.put({});
      await eventually(() => left.length === 5);
    }
    leave.abort();
    for (const reason of await Promise.all(left)) assert.equal(reason, leave.signal.reason);
  });
}

test("keepTrying repeats a call with growing pauses, and returns the first answer", async () => {
  await simulate({ name: "keepTrying", seeds: 1 }, async (_, run) => {
    await run.start(1);
    const times: number[] = [];
    const answer = await pul.keepTrying(() => {
      const attempt = times.push(performance.now());
      if (attempt === 1) throw LOST;
      return attempt < 4 ? Promise.reject(LOST) : "answer";
    });
    const pauses = times.slice(1).map((time, index) => Math.round(time - times[index]!));
    assert.equal(answer, "answer");
    assert.ok([100, 200, 400].every((ms, at) => pauses[at]! >= ms / 2 && pauses[at]! <= ms));
  });
});

test("keepTrying passes on an error that is not retryable, after one attempt", async () => {
  const errors = [new pul.PulsingBusinessError(403, "No"), new TypeError("bug")];
  for (const error of errors) {
    let attempts = 0;
    const trying = pul.keepTrying(() => {
      attempts++;
      return Promise.reject(error);
    });
    await assert.rejects(trying, (thrown) => thrown === error);
    assert.equal(attempts, 1);
  }
});

test("a signal ends keepTrying before an attempt, during one and in a pause", async () => {
  const reason = new Error("enough");
  const never = () => assert.fail("called");
  await assert.rejects(pul.keepTrying(never, { signal: AbortSignal.abort(reason) }), reason);
  for (const attempt of [() => new Promise(() => {}), () => Promise.reject(LOST)]) {
    const controller = new AbortController();
    const trying = pul.keepTrying(() => {
      setTimeout(() => controller.abort(reason));
      return attempt();
    }, { signal: controller.signal });
    await assert.rejects(trying, (thrown) => thrown === reason);
  }
});

test("keepTrying leaves no listener on its signal", async () => {
  const { signal } = new AbortController();
  assert.equal(await pul.keepTrying(() => undefined, { signal }), undefined);
  await assert.rejects(pul.keepTrying(() => Promise.reject(new TypeError()), { signal }));
  assert.equal(getEventListeners(signal, "abort").length, 0);
});

test("keepTrying returns a streamed answer unread and open", async () => {
  await using system = await pul.actorSystem();
  const source = await system.spawnClass(
    class {
      numbers() {
        return ReadableStream.from([1, 2]);
      }
    },
  );
  assert.deepEqual(await Array.fromAsync(await pul.keepTrying(() => source.numbers())), [1, 2]);
});

test("keepTrying refuses what is no function or no option", async () => {
  await assert.rejects(pul.keepTrying(Promise.resolve() as never), TypeError);
  await assert.rejects(pul.keepTrying(() => 1, { attempts: 3 } as never), TypeError);
});
