/** Every `receive` that may read the context gets it, however it is written. */

import assert from "node:assert/strict";
import * as pul from "../../../../mod.ts";
import { test } from "../../../harness.ts";

type Receive = pul.Receiver["receive"];

/** All ways to read the second argument of a function. */
const LOOKING: Readonly<Record<string, Receive>> = {
  "two parameters": (_message, context) => context.path,
  "a rest parameter": (...[, context]) => context.path,
  "a rest behind the message":
    ((_message: unknown, ...rest: [pul.CellContext]) => rest[0].path) as Receive,
  "a default":
    ((_message: unknown, context: pul.CellContext | undefined = undefined) =>
      context?.path) as Receive,
  "arguments": function () {
    return (arguments as unknown as [unknown, pul.CellContext])[1].path;
  },
  "a destructured parameter": (_message, { path }) => path,
  "async": async (_message, context) => await Promise.resolve(context.path),
  "a bound function": function (this: unknown, _message: unknown, context: pul.CellContext) {
    return context.path;
  }.bind(undefined) as Receive,
  "a method": {
    receive(_message: unknown, { path }: pul.CellContext) {
      return path;
    },
  }.receive,
};

test("receive gets the context, however it reads it", async () => {
  await using system = await pul.actorSystem();
  for (const [index, [how, receive]] of Object.entries(LOOKING).entries()) {
    const ref = await system.spawn({ receive }, { name: `a${index}` });
    assert.equal(await ref.ask(1), `actors/a${index}`, how);
  }
});

test("receive works in every form that reads only the message", async () => {
  await using system = await pul.actorSystem();
  const forms: readonly Receive[] = [
    (message) => message,
    async (message) => await Promise.resolve(message),
    function (message) {
      return message;
    },
    {
      receive(message: unknown) {
        return message;
      },
    }.receive,
  ];
  for (const receive of forms) {
    const ref = await system.spawn({ receive });
    assert.equal(await ref.ask(7), 7);
  }
});

test("a receive with a context gets it after it has replaced one without", async () => {
  await using system = await pul.actorSystem();
  const actor: { receive: Receive } = { receive: (message) => message };
  const ref = await system.spawn(actor, { name: "changing" });
  assert.equal(await ref.ask(1), 1);
  actor.receive = (_message, context) => context.path;
  assert.equal(await ref.ask(1), "actors/changing");
});
