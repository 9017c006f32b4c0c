/** An error is `retryable` in a client exactly when it is on a node. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import * as pul from "../../mod.ts";
import { connect } from "../../lib/client/mod.ts";
import { silentLogger } from "../../lib/base/platform/logger.ts";
import { test } from "../harness.ts";
import { ROOT } from "../tools/source_file.ts";
import { Desk } from "./desk.ts";
import { startSite } from "./site.ts";

const [union = ""] = /type ErrorKind =[^;]*/.exec(
  readFileSync(`${ROOT}lib/base/errors.ts`, "utf8"),
)!;
const KINDS = union.match(/(?<=")[a-z-]+(?=")/g) as pul.ErrorKind[];
const ERRORS = [
  ...KINDS.flatMap((kind) =>
    [true, false].map((retryable) => new pul.PulsingRuntimeError("", { kind, retryable }))
  ),
  new pul.PulsingSystemError("", true),
  new pul.PulsingSystemError("", false),
  new pul.PulsingTimeoutError("x"),
  new pul.PulsingUnsupportedError("x"),
  new pul.PulsingBusinessError(429, ""),
  new Error(),
];

class Thrower {
  call(index: number): never {
    throw ERRORS[index];
  }
  *stream(index: number): Generator<number> {
    yield 1;
    this.call(index);
  }
}

function retryable(failing: PromiseLike<unknown>): PromiseLike<unknown> {
  return failing.then(() => assert.fail("it has succeeded"), (error) => error.retryable);
}

for (const exposeErrors of [false, true]) {
  test(`client: every kind of error is retryable as on a node, exposeErrors ${exposeErrors}`, async () => {
    assert.ok(KINDS.length > 30);
    await using site = await startSite({ actors: { thrower: ["call", "stream"] }, exposeErrors });
    const onNode = await pul.remote(Thrower).spawn({ name: "thrower", system: site.system });
    await using cluster = await connect(site.url);
    const inClient = await cluster.resolve<Thrower>("thrower");
    for (const [index, error] of ERRORS.entries()) {
      const [node, client] = await Promise.all(
        [onNode, inClient].map((thrower) =>
          Promise.all([thrower.call(index), Array.fromAsync(thrower.stream(index))].map(retryable))
        ),
      );
      assert.deepEqual(client, node, JSON.stringify(error));
    }
  });
}

test("client: a stream that its node's shutdown cuts off is retryable", async () => {
  await using site = await startSite({ actors: { far: ["quiet"] } });
  const init = { seeds: [site.addr], limits: { shutdownTimeoutMs: 200 }, logger: silentLogger };
  await using far = await pul.actorSystem({ addr: "127.0.0.1:0", ...init });
  await Desk.spawn({ name: "far", system: far });
  await using cluster = await connect(site.url);
  const stream = await (await cluster.resolve("far")).$with({ timeoutMs: 15_000 }).quiet();
  await Promise.all([assert.rejects(stream.next(), { retryable: true }), far.shutdown()]);
});
