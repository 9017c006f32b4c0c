/** A program with decorators, whose classes look up actors of their own kind. */

import assert from "node:assert/strict";
import * as pul from "../../../mod.ts";

@pul.remote
class Bare {
  name(): string {
    return "bare";
  }
  async ask(peer: string): Promise<string> {
    return await (await pul.resolve(peer, { cls: Bare })).name();
  }
}

@pul.remote({ concurrency: "sequential" })
class Declared {
  declare static spawn: pul.RemoteStatics<typeof Declared>["spawn"];
  declare static resolve: pul.RemoteStatics<typeof Declared>["resolve"];
  name(): string {
    return "declared";
  }
  async ask(peer: string): Promise<string> {
    return await (await Declared.resolve(peer)).name();
  }
}

const Agent = pul.remote(
  class Agent {
    declare static resolve: pul.RemoteStatics<typeof Agent>["resolve"];
    name() {
      return "agent";
    }
    async ask(peer: string): Promise<string> {
      const other = await Agent.resolve(peer);
      // @ts-expect-error: the proxy is typed
      assert.equal(other.missing, undefined);
      return await other.name() + await (await pul.resolve(peer, { cls: Agent })).name();
    }
  },
);

const system = await pul.init();
assert.equal(await (await system.spawnClass(Bare, { name: "bare" })).ask("bare"), "bare");
assert.equal(await (await Agent.spawn({ name: "agent" })).ask("agent"), "agentagent");
const declared = await Declared.spawn({ name: "declared" });
assert.equal(await (await Declared.spawn()).ask("declared"), "declared");
await assert.rejects(declared.ask("declared"), { kind: "call-cycle" }); // its option holds
await pul.shutdown();

function printStyle(_cls: unknown, context?: unknown): void {
  // deno-lint-ignore no-console -- tells the test that its setting was used
  console.log(context === undefined ? "experimental" : "standard");
}

/** Only standard decorators get a context. */
@printStyle
export class Probe {}
