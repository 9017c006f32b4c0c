/** The suite of all distances, with actors in Python: on the caller's node and on another one. */

import assert from "node:assert/strict";
import { ownRuntime } from "../../lib/testing/processes/child_process.ts";
import * as pul from "../../mod.ts";
import { behave, CASES } from "../compatibility/distances/behaviour.ts";
import { differenceOf } from "../compatibility/distances/differences.ts";
import { LINKS, nodeOptions } from "../compatibility/distances/node_options.ts";
import { shown, withoutClasses } from "../compatibility/distances/outcome.ts";
import type { Distance, Place } from "../compatibility/distances/scene.ts";
import { FAILURES } from "../compatibility/distances/strange.ts";
import { sourceTest } from "../harness.ts";
import { isLong } from "../tools/test_length.ts";
import { BARE_PYTHON, plainPythonTest } from "./interpreter.ts";

/** Why a case does not apply, and the cases for which that is so. */
const NOT_IN_PYTHON: Readonly<Record<string, readonly RegExp[]>> = {
  "it is about values or classes that only JavaScript has": [
    /^(?:forms|classes|answers):/,
    /^values: (?:regular expressions|messages that name their type)/,
    /^errors: that of an unknown method/,
    /^errors: (?:a text|a record|a record with a message|nothing), thrown/,
    /^references: as items of streams/,
  ],
  "values change as the table in the manual says; values_test.ts checks that": [
    /^values: (?:big integers|dates|maps and sets|typed arrays|buffers of no bytes|a cycle)/,
    /^values: (?:any number of arguments|what the caller changes)/,
    /^instances: one that occurs twice/,
    /^large: (?:a buffer of 16 MiB|thousands of records in a map)/,
    /^streams: several in one answer/,
  ],
  "Python has neither the reason of a cancel nor options for its calls": [
    /^deadlines: (?:a call that takes longer|what is left travels)/,
  ],
  "in Python, a call starts only when something awaits it": [
    /^references: a call back over the distance/,
  ],
  "it needs a part of the context that Python lacks: children, watches, its own id, a stop": [
    /^(?:cycles|children):/,
    /^context: (?:holds after|a delayed|id, path|the caller is|headers, trace)/,
    /^calls: (?:on an untyped proxy|attributes|flat messages)/,
    /^(?:stop: an actor that stops itself|watch: an actor of this end)/,
    /^restart: (?:always also|bad requests in a row|new state|the arguments are)/,
    /^references: (?:an actor's child|tools print|one to the actor itself|two to one actor|those of one)/,
    /^spawn: arguments/,
  ],
  "it would start 300 processes, or restart one hundreds of times": [
    /^many: 300 actors/,
    /among many bad ones$/,
  ],
};

const APPLYING = CASES.filter(({ name }) =>
  !Object.values(NOT_IN_PYTHON).flat().some((pattern) => pattern.test(name))
);

/** The errors that the twins raise. They get them as values, and pass them on. */
const ERRORS = Object.fromEntries(
  Object.entries(FAILURES).map(([what, make]) => [what, make()])
    .filter(([what, error]) => error instanceof Error && !`${what}`.includes("cannot leave")),
);

async function open(isFar: boolean): Promise<Place> {
  const link = LINKS.find(({ name }) => name === "TCP")!;
  const callee = await pul.actorSystem(nodeOptions(link, []));
  const system = isFar ? await pul.actorSystem(nodeOptions(link, [callee.addr!])) : callee;
  return {
    system,
    placement: callee.nodeId,
    async spawnTwin(cls, { args = [], ...options }: pul.PythonSpawnOptions<unknown[]>) {
      const concurrency = cls.name === "Sequential" ? "sequential" : "interleaved";
      const file = new URL("twins.py", import.meta.url);
      const Twin = pul.python(file, cls.name, { python: BARE_PYTHON, concurrency });
      const how = { ...options, args: [ERRORS, ...args], system: callee };
      const { $ref } = await Twin.spawn(how);
      const proxy = (isFar ? await carriedTo(system, callee, $ref) : $ref).asType(cls);
      // Python cannot write the text of a JavaScript value, so it sends the value back.
      const describe = async (value: unknown) => shown(await proxy.$any().echo(value));
      return Object.defineProperty(proxy, "describe", { value: describe });
    },
    async [Symbol.asyncDispose]() {
      await system.shutdown();
      await callee.shutdown();
    },
  };
}

/** The same reference on another node. */
async function carriedTo(to: pul.ActorSystem, from: pul.ActorSystem, ref: pul.ActorRef) {
  const name = `carrier-${ref.actorId}`;
  await from.spawn({ receive: () => ref }, { name });
  const carried = await (await to.resolve(name, { timeoutMs: 10_000 })).ask("ref");
  await from.stop(name);
  return carried as pul.ActorRef;
}

const RUNTIMES = ["deno", "bun", "node"];
const DISTANCES: readonly Distance[] = [
  { name: "on the same node", open: () => open(false) },
  { name: "on another node", open: () => open(true) },
];

for (const [at, distance] of DISTANCES.entries()) {
  // Each actor is a process. So the short form runs a case on one runtime, at one distance.
  const share = at * RUNTIMES.length + RUNTIMES.indexOf(ownRuntime);
  const shares = DISTANCES.length * RUNTIMES.length;
  const cases = APPLYING.filter((one, index) =>
    isLong || index % shares === share || one === APPLYING.at(-1)
  );
  // Promise in python.md: Overlap
  plainPythonTest(`Python ${distance.name}: the cases end as in TypeScript`, async () => {
    const outcomes = await behave(distance, cases);
    const mistakes = cases.flatMap(({ name, expected }) => {
      // As for a worker, a message waits in the mailbox of the node before it is encoded.
      const difference = at === 0 ? differenceOf(name, "worker") : undefined;
      const wanted = asInPython(withoutClasses(shown(difference?.outcome() ?? expected)));
      const outcome = asInPython(outcomes.get(name) ?? "it was not run");
      return outcome === wanted ? [] : [`${name}\n  expected ${wanted}\n  but it is ${outcome}`];
    });
    assert.equal(mistakes.length, 0, mistakes.join("\n"));
  }, { timeoutMs: 600_000 });
}

sourceTest("each reason why a case does not apply to Python names a case", () => {
  const unused = Object.values(NOT_IN_PYTHON).flat()
    .filter((pattern) => !CASES.some(({ name }) => pattern.test(name)));
  assert.deepEqual(unused, []);
});

/** Python has one value for `null` and `undefined`, and one type for small integers. */
function asInPython(outcome: string): string {
  return outcome.replaceAll(/\bundefined\b/g, "null").replaceAll(/\b(\d{1,15})n\b/g, "$1");
}
