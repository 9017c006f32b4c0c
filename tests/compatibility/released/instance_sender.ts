/**
 * An actor of today that tries to hand an instance of a declared class to others. It runs on a
 * member, in a worker thread and on a visitor.
 *
 * @module
 */

import assert from "node:assert/strict";
import * as pul from "../../../mod.ts";
import { type App, type Listener, outcomeOf, type Shelf } from "./instances_host.ts";

/** A class whose value is private. */
export class Price {
  readonly #cents: number;
  constructor(cents: number) {
    this.#cents = cents;
  }
  get cents(): number {
    return this.#cents;
  }
}
pul.valueClass(Price, {
  name: "ReleasedPrice",
  toData: (price) => price.cents,
  fromData: (cents) => new Price(cents),
});

/** A record with an instance of each sort. */
export const VALUE: { readonly price: Price; readonly link: URL; readonly day: object } = {
  price: new Price(250),
  link: new URL("https://example.org/a"),
  day: Temporal.PlainDate.from("2026-03-01"),
};

/** Asserts that a value is {@link VALUE}. `deepEqual` alone does not look at private fields. */
export function assertWhole(value: unknown, message?: string): void {
  assert.deepEqual(value, VALUE, message);
  const { price, link, day } = value as typeof VALUE;
  assert.deepEqual([price.cents, `${link}`, `${day}`], [250, `${VALUE.link}`, `${VALUE.day}`]);
}

/** For each attempt, the kind of its error, or `"done"`. */
type Kinds = Record<string, string>;

export class Sender {
  answer(): unknown {
    return VALUE;
  }
  *items(): Generator<unknown> {
    yield "plain";
    yield VALUE;
  }
  refuse(): never {
    throw new pul.PulsingBusinessError(402, "no", { link: VALUE.link });
  }

  call(listener: pul.ActorProxy<Listener>): Promise<Kinds> {
    return kindsOf({
      "declared class": () => listener.hear(VALUE.price),
      "URL": () => listener.hear(VALUE.link),
      "Temporal": () => listener.hear(VALUE.day),
      "upload": () => listener.hearAll(ReadableStream.from(this.items())),
    });
  }

  async tell(listener: pul.ActorProxy<Listener>): Promise<string | undefined> {
    return (await outcomeOf(() => pul.tell(listener).hear(VALUE))).kind;
  }

  /** Tries each service. The run "event" must have started. */
  async store(): Promise<Kinds> {
    const { system } = pul.context();
    await using writer = await system.queue.write("jobs", { numBuckets: 1 });
    await using topic = await system.topic.write("news");
    const runs = pul.workflow<App["runs"]>("keeper");
    return await kindsOf({
      put: () => writer.put([{ value: "plain" }, { value: VALUE }]),
      publish: () => topic.publish(VALUE),
      entity: () => pul.entity<typeof Shelf>("Shelf").at("sent", { system }).keep("state", VALUE),
      start: () => runs.at("arguments", { system }).start(VALUE),
      send: () => runs.at("event", { system }).send("value", VALUE),
    });
  }
}
pul.remote(Sender, { module: import.meta.url, name: "InstanceSender" });

/** Makes the attempts one after the other. */
async function kindsOf(attempts: Record<string, () => unknown>): Promise<Kinds> {
  const kinds: Kinds = {};
  for (const [name, attempt] of Object.entries(attempts)) {
    const { kind, text } = await outcomeOf(attempt);
    kinds[name] = kind ?? text ?? "done";
  }
  return kinds;
}
