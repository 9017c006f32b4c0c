/** Actors that send and take many tells, in any thread. */

import * as pul from "../../mod.ts";

const module = import.meta.url;

class GateActor {
  readonly #opened = Promise.withResolvers<void>();
  #isAwaited = false;
  async pass(): Promise<void> {
    this.#isAwaited = true;
    await this.#opened.promise;
  }
  open(): void {
    this.#opened.resolve();
  }
  isAwaited(): boolean {
    return this.#isAwaited;
  }
}

class SinkActor {
  state: { seen: unknown[] } = { seen: [] };
  async block(gate: pul.ActorProxy<GateActor>): Promise<void> {
    await gate.pass();
  }
  take(mark: unknown, _load?: unknown): void {
    this.state.seen.push(mark);
  }
  seen(): unknown[] {
    return [...this.state.seen];
  }
  *progress(): Generator<number> {
    yield this.state.seen.push("ran");
  }
  /** Waits for a source that tells this actor. */
  async import(source: pul.ActorProxy<SourceActor>, own: Sink, count: number): Promise<string> {
    return await source.send(own, count);
  }
  async flood(other: Sink, count: number): Promise<void> {
    for (let mark = 0; mark < count; mark++) await pul.tell(other).take(mark);
  }
}

class SourceActor {
  #held: Promise<void> | undefined = undefined;
  /** Makes `send` wait for a gate. */
  hold(gate: pul.ActorProxy<GateActor>): Promise<void> {
    this.#held = gate.pass();
    return this.#held;
  }
  /** Tells, then asks, and returns what has become of the ask. */
  async send(sink: Sink, count: number): Promise<string> {
    await this.#held;
    for (let mark = 0; mark < count; mark++) await pul.tell(sink).take(mark);
    try {
      await sink.seen();
      return "answered";
    } catch (error) {
      return pul.isPulsingError(error) ? error.kind : String(error);
    }
  }
  burst(sink: Sink, count: number): Promise<unknown> {
    return Promise.all(Array.from({ length: count }, (_, mark) => pul.tell(sink).take(mark)));
  }
}

export type Sink = pul.ActorProxy<SinkActor>;
export { SinkActor };
export const Gate: pul.RemoteClass<typeof GateActor> = pul.remote(GateActor, { module });
export const Source: pul.RemoteClass<typeof SourceActor> = pul.remote(SourceActor, { module });
export const Sinks: pul.RemoteClass<typeof SinkActor> = pul.remote(SinkActor, {
  module,
  concurrency: "sequential",
});
