/** What the types of `tell` promise, held at compile time; nothing here is called. */

import assert from "node:assert/strict";
import * as pul from "../../../mod.ts";
import { test } from "../../harness.ts";

declare class Subject {
  state: { count: number };
  add(a: number, b?: number): number;
  find(id: number): string;
  find(name: string, isExact: boolean): Promise<number>;
  keep<T extends object>(value: T): Promise<T>;
  toJSON(): string;
  onStart(): void;
  onIdle(): void;
  _private(): void;
}

function ofActors(actor: pul.ActorProxy<Subject>): Promise<void>[] {
  const tells = pul.tell(actor.$with({ headers: {} }));
  // @ts-expect-error: there is no such method
  tells.ad(1);
  // @ts-expect-error: the argument has another type
  tells.add("1");
  // @ts-expect-error: an argument is missing
  tells.add();
  // @ts-expect-error: no overload takes these
  tells.find(1, true);
  // @ts-expect-error: it is outside of the bound
  tells.keep(1);
  // @ts-expect-error: a tell has no result
  tells.add(1) satisfies Promise<number>;
  // @ts-expect-error: tools call it
  tells.toJSON();
  // @ts-expect-error: it is a hook
  tells.onStart();
  // @ts-expect-error: it is private
  tells._private();
  // @ts-expect-error: it belongs to the proxy
  tells.$stop();
  return [tells.add(1), tells.add(1, 2), tells.find(1), tells.find("a", true), tells.keep({})];
}

function ofEntities(entity: pul.EntityProxy<Subject>): Promise<void> {
  // @ts-expect-error: it is a hook of entities
  pul.tell(entity).onIdle();
  // @ts-expect-error: the argument has another type
  pul.tell(entity).add("1");
  return pul.tell(entity).add(1);
}

function ofOthers(untyped: pul.AnyProxy, pool: pul.Pool<Subject>, $ref: pul.ActorRef): void {
  pul.tell(untyped).anything(1, "a");
  pul.tell({ $ref, add: (n: number) => n }).add(1);
  // @ts-expect-error: a pool is not an actor
  pul.tell(pool);
  // @ts-expect-error: a reference has no methods
  pul.tell($ref);
}

test("tell: a wrong name or argument does not compile", () => {
  for (const checked of [ofActors, ofEntities, ofOthers]) assert.equal(typeof checked, "function");
});
