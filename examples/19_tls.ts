/**
 * How to protect a cluster with a passphrase, and how to change it while the cluster runs.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- an example shows its output

import * as pul from "@pulsing/core";

const Greeter = pul.remote(
  class Greeter {
    greet(name: string): string {
      return `hello ${name}`;
    }
  },
);

// Passphrases should be as long and random as these. Keep them in a secret store, not in the code.
const [oldPassphrase, newPassphrase] = ["q3Vt9sXw-7Lr2-mBd8Kp5z", "Zc6nYf1u-4Hs0-gTj9Ra7e"];
const common = { addr: "127.0.0.1:0", logger: pul.silentLogger };

await using one = await pul.actorSystem({
  ...common,
  passphrase: oldPassphrase,
  acceptedPassphrase: newPassphrase,
});
await Greeter.spawn({ system: one, name: "greeter" });
const seeds = [`${one.addr}`];

const greet = async (system: pul.ActorSystem, name: string) => {
  const greeter = await Greeter.resolve("greeter", { system });
  return await greeter.greet(name);
};

// With a passphrase, all connections between nodes are encrypted with TLS 1.3.
await using two = await pul.actorSystem({ ...common, seeds, passphrase: oldPassphrase });
console.log("the old passphrase:", await greet(two, "two"));

// The first node also accepts the new passphrase, so nodes can be replaced one by one.
const transport = "websocket";
await using three = await pul.actorSystem({
  ...common,
  seeds,
  transport,
  passphrase: newPassphrase,
  acceptedPassphrase: oldPassphrase,
});
console.log("the new passphrase:", await greet(three, "three"));

// Nodes with another passphrase, or without one, are refused with a reason.
for (const passphrase of ["a guess that is long enough", ""]) {
  await pul.actorSystem({ ...common, seeds, passphrase, joinTimeoutMs: 2_000 }).catch(
    ({ cause }) => console.log(cause.errors[0].message.replace(/[\d.]+:\d+/, "the seed")),
  );
}

// `/health` needs no passphrase, because the health checks of orchestrators have none.
const health = await fetch(`http://${one.addr}/health`);
console.log("health:", (await health.json()).status);
