/** What the types of workflows promise, checked at compile time. */

import assert from "node:assert/strict";
import { z } from "zod";
import * as pul from "../../../mod.ts";
import type { Client } from "../../../lib/client/mod.ts";
import { TestCluster } from "../../../lib/testing/mod.ts";
import { test } from "../../harness.ts";

type Equal<A, B> = (<T>() => T extends A ? 1 : 2) extends (<T>() => T extends B ? 1 : 2) ? true
  : false;

/** Compiles only when the types are the same. */
function same<A, B>(_isSame: Equal<A, B>): void {}

type WaitFor = pul.WorkflowContext["waitFor"];

test("waitFor has the type of its form with one name, unless it gets a list", async () => {
  same<Parameters<WaitFor>[0], string>(true);
  same<ReturnType<WaitFor>, Promise<unknown>>(true);
  await using cluster = await TestCluster.start(1, { storage: "memory" });
  const Waits = pul.workflow("waits", async (run) => {
    const forward = (...args: Parameters<WaitFor>) => run.waitFor<number>(...args);
    const forwarded = await forward("n");
    const untyped = await run.waitFor<number>(JSON.parse('"n"'));
    same<typeof untyped, number>(true);
    const listed = await run.waitFor(["n", "other"]);
    same<typeof listed, { name: "n" | "other"; value: unknown }>(true);
    return [forwarded, untyped, listed];
  }, { system: cluster.at(0).system });
  await Waits.at("r").start();
  for (const value of [1, 2, 3]) await Waits.at("r").send("n", value);
  assert.deepEqual(await Waits.at("r").result(), [1, 2, { name: "n", value: 3 }]);
});

test("otherwise adds its type to that of the event", async () => {
  await using cluster = await TestCluster.start(1, { storage: "memory" });
  const Waits = pul.workflow("waits", async (run) => {
    const timeoutMs = 0;
    const untyped = await run.waitFor("a", { timeoutMs, otherwise: null });
    same<typeof untyped, unknown>(true);
    const own = await run.waitFor<boolean>("a", { timeoutMs, otherwise: false });
    same<typeof own, boolean>(true);
    const nullable = await run.waitFor<string>("a", { timeoutMs, otherwise: null });
    same<typeof nullable, string | null>(true);
    const listed = await run.waitFor(["a", "b"], { timeoutMs, otherwise: "late" });
    same<typeof listed, { name: "a" | "b"; value: unknown } | "late">(true);
    // @ts-expect-error: a number is no string
    await run.waitFor<string>("a", { timeoutMs, otherwise: 1 });
    return [untyped, own, nullable, listed];
  }, { system: cluster.at(0).system });
  await Waits.at("r").start();
  assert.deepEqual(await Waits.at("r").result(), [null, false, null, "late"]);
});

const events = {
  approval: z.boolean(),
  cents: z.string().transform(Number),
  ping: z.void(),
  "order:paid": z.number(),
};

function plainHelper(run: pul.WorkflowContext): Promise<boolean> {
  return run.waitFor<boolean>("approval");
}

function typedHelper(run: pul.TypedWorkflowContext<{ approval: boolean }>): Promise<boolean> {
  return run.waitFor("approval");
}

function declareRefund(system: pul.ActorSystem) {
  return pul.workflow("refund", async (run, tenant: string) => {
    const cents = await run.waitFor("cents");
    same<typeof cents, number>(true);
    const polled = await run.item(tenant).waitFor("cents", { timeoutMs: 0, otherwise: null });
    same<typeof polled, number | null>(true);
    if (polled === null) return cents;
    const listed = await run.waitFor(["approval", "cents"]);
    if (listed.name === "approval") same<typeof listed.value, boolean>(true);
    const free = await run.waitFor<string>(`reply:${tenant}`);
    same<typeof free, string>(true);
    const paid = await run.waitFor("order:paid");
    same<typeof paid, number>(true);
    await Promise.all([plainHelper(run), plainHelper(run.item("a")), typedHelper(run)]);
    // @ts-expect-error: the name is not declared
    await run.waitFor("aproval");
    // @ts-expect-error: one name is not declared
    await run.item("a").waitFor(["approval", "denial"]);
    // @ts-expect-error: the schema decides the type
    const _text: string = await run.waitFor("approval");
    return 0;
  }, { events, system, priority: (_id, tenant) => tenant.length });
}

type Refund = ReturnType<typeof declareRefund>;

/** Is only compiled. */
function _sendEvents(Refund: Refund, client: Client): void {
  const run = Refund.at("r");
  void run.send("approval", false, { id: "once" });
  void run.send("ping");
  void run.send("approval:7", { approved: false });
  // @ts-expect-error: the event is a boolean
  void run.send("approval", { approved: false });
  // @ts-expect-error: the event needs a value
  void run.send("approval");
  // @ts-expect-error: `send` takes the input of the schema
  void run.send("cents", 1);
  // @ts-expect-error: a declared name with a colon has its type
  void run.send("order:paid", "1");
  // @ts-expect-error: the name is not declared
  void run.send("aproval", true);
  // @ts-expect-error: `$with` keeps the types
  void run.$with({}).send("approval", 1);
  // @ts-expect-error: so does a workflow that other nodes host
  void pul.workflow<Refund>("refund").at("r").send("approval", 1);
  void pul.workflow("refund").at("r").send("any", 1);
  void client.workflow<Refund>("refund").at("r").send("approval", true);
  // @ts-expect-error: and so does the client
  void client.workflow<Refund>("refund").at("r").$with({}).send("approval", 1);
  void client.workflow("refund").at("r").send("any", 1);
}

/** Is only compiled. */
function _useAsUntyped(Refund: Refund, options: pul.WorkflowOptions): void {
  const _runs: pul.Workflows = Refund;
  const _run: pul.WorkflowRun<[string], number> = Refund.at("r");
  const onEnd = pul.workflow("end", (_run, _end: pul.RunEnd) => {}, { events });
  const Parent = pul.workflow("parent", (run) => {
    same<typeof run, pul.WorkflowContext>(true);
    return run.child("refund", Refund, { args: ["acme"] });
  }, { onEnd });
  same<typeof Parent, pul.Workflow<[], number>>(true);
  same<Parameters<pul.WorkflowRun["send"]>, [string, unknown?, { readonly id?: string }?]>(true);
  pul.workflow("open", (run) => same<typeof run, pul.WorkflowContext>(true), options);
  pul.workflow("plain", plainHelper, { events });
  pul.workflow("typed", typedHelper, { events });
  // @ts-expect-error: the function expects another type of the event
  pul.workflow("other", typedHelper, { events: { approval: z.string() } });
  // @ts-expect-error: an option is misspelled
  pul.workflow("typo", plainHelper, { events, keepMS: 1 });
}

test("send takes the input of a schema, and waitFor returns its output", async () => {
  await using cluster = await TestCluster.start(1, { storage: "memory" });
  const run = declareRefund(cluster.at(0).system).at("r");
  await run.start("acme");
  await run.send("cents", "250");
  assert.equal(await run.result(), 250);
});
