/** The actors of the worker tests: workers import this module. */

import { appendFileSync, existsSync, writeFileSync } from "node:fs";
import * as pul from "../../mod.ts";
import { blockFor } from "../system/blocking.ts";

/** Where code runs, as it sees itself. */
export interface Whereabouts {
  readonly nodeId: string;
  readonly id: string;
  readonly path: string | undefined;
  readonly thread: string;
}

/** Differs from thread to thread. */
const THREAD = Math.random().toString(36).slice(2);

class CounterActor {
  value: number;
  constructor(value = 0) {
    if (value < 0) throw new pul.PulsingBusinessError(400, "negative", { value });
    if (value > 1_000_000) throw new RangeError("too much");
    this.value = value;
  }
  incr(by = 1): number {
    return this.value += by;
  }
  async *countTo(n: number): AsyncGenerator<number> {
    for (let i = 1; i <= n; i++) yield await Promise.resolve(i);
  }
  async sum(numbers: AsyncIterable<number>): Promise<number> {
    let sum = 0;
    for await (const one of numbers) sum += one;
    return sum;
  }
  where(): Whereabouts {
    const { nodeId, id, path } = pul.context();
    return { nodeId, id, path, thread: THREAD };
  }
  echo(value: unknown): unknown {
    return value;
  }
  refuse(details: unknown): never {
    throw new pul.PulsingBusinessError("no", "not today", details);
  }
  fail(text: string): never {
    throw new TypeError(text, { cause: new RangeError("because") });
  }
  unencodable(): unknown {
    return () => {};
  }
}
export const Counter: pul.RemoteClass<typeof CounterActor> = pul.remote(CounterActor, {
  name: "WorkerCounter",
  module: import.meta.url,
});

/** Keeps its argument. */
class HolderActor {
  readonly #held: { names: string[]; bytes: Uint8Array };
  constructor(held: { names: string[]; bytes: Uint8Array }) {
    this.#held = held;
  }
  held(): { names: string[]; bytes: Uint8Array } {
    return this.#held;
  }
  crash(): Promise<never> {
    return new Promise(() =>
      setTimeout(() => {
        throw new Error("thrown in a timer");
      })
    );
  }
}
export const Holder: pul.RemoteClass<typeof HolderActor> = pul.remote(HolderActor, {
  name: "WorkerHolder",
  module: import.meta.url,
  restartPolicy: "on-failure",
  minBackoffMs: 1,
});

/** Looks at its calls, and calls others. */
class RelayActor {
  aborted: unknown[] = [];
  finished = 0;
  noted: number[] = [];
  told: string[] = [];
  other: pul.AnyProxy | undefined;

  async hang(): Promise<void> {
    const { signal } = pul.context();
    await new Promise<void>((resolve) => {
      signal.addEventListener("abort", () => {
        this.aborted.push(signal.reason instanceof Error ? signal.reason.name : signal.reason);
        resolve();
      });
    });
  }
  async *endless(): AsyncGenerator<number> {
    try {
      for (let i = 0;; i++) yield await Promise.resolve(i);
    } finally {
      this.finished++;
    }
  }
  seen(): { aborted: unknown[]; finished: number; told: string[] } {
    const { aborted, finished, told } = this;
    return { aborted, finished, told };
  }
  context(): { deadlineMs?: number; headers: unknown; caller?: string; trace: string } {
    const { deadlineMs, headers, caller, traceparent } = pul.context();
    return {
      headers,
      trace: traceparent,
      ...(deadlineMs !== undefined && { deadlineMs }),
      ...(caller !== undefined && { caller: caller.actorId }),
    };
  }
  async callOther(other: pul.AnyProxy, method: string, ...args: unknown[]): Promise<unknown> {
    return await other[method]!(...args);
  }
  async callByName(name: string, method: string, ...args: unknown[]): Promise<unknown> {
    return await (await pul.resolve(name))[method]!(...args);
  }
  async callStream(other: pul.AnyProxy, n: number): Promise<unknown[]> {
    return await Array.fromAsync(other.countTo!(n) as AsyncIterable<unknown>);
  }
  async many(other: pul.AnyProxy, n: number): Promise<number> {
    await Promise.all(Array.from({ length: n }, () => other.incr!(1)));
    return n;
  }
  /** Calls one after the other, and tells how long that took. */
  async timed(other: pul.AnyProxy, n: number): Promise<number> {
    const startedAt = performance.now();
    for (let i = 0; i < n; i++) await other.incr!(1);
    return performance.now() - startedAt;
  }
  /** What a mix of asks and tells arrives as, in the order in which it is sent. */
  async pour(other: pul.AnyProxy, n: number): Promise<void> {
    const calls: Promise<unknown>[] = [];
    for (let i = 0; i < n; i++) {
      const size = i % 50 === 0 ? 100_000 : 1; // some are large and go in chunks
      calls.push(other.note!(i, "x".repeat(size)));
    }
    await Promise.all(calls);
  }
  note(i: number, _text: string): void {
    this.noted.push(i);
  }
  notes(): number[] {
    return this.noted;
  }
  /** Ends the thread. */
  leave(): void {
    setTimeout(exit, 1);
  }
  hold(other: pul.AnyProxy): void {
    this.other = other;
  }
  held(): pul.AnyProxy | undefined {
    return this.other;
  }
  self(): pul.ActorRef {
    return pul.context().self;
  }
  async child(name?: string): Promise<pul.ActorRef> {
    const child = await pul.context().spawn(Counter, name === undefined ? {} : { name });
    return child.$ref;
  }
  async beside(options: object): Promise<pul.ActorRef> {
    return (await Counter.spawn(options)).$ref;
  }
  watch(actor: pul.AnyProxy): void {
    pul.context().watch(actor);
  }
  onTerminated({ id, reason, error }: pul.Terminated): void {
    this.told.push(`${id} ${reason} ${error?.message ?? ""}`.trim());
  }
  async system(what: string): Promise<unknown> {
    const system = pul.getSystem();
    switch (what) {
      case "members":
        return system.members();
      case "names":
        return system.allNamedActors().map(({ path }) => path).sort();
      case "addr":
        return system.addr;
      case "init":
        return (await pul.init({ addr: "127.0.0.1:0" })) === system;
      case "shutdown":
        return await pul.shutdown();
      case "mount":
        return pul.mount({ hello: () => "hello" }, { name: "mounted" });
      default:
        throw new TypeError(what);
    }
  }
  async doOn(method: "stop" | "kill", name: string): Promise<void> {
    await pul.getSystem()[method](name);
  }
  async refer(id: string): Promise<pul.ActorRef> {
    return await pul.refer(id);
  }
  /** Calls an actor that only this thread may know. */
  async callById(id: string, method: string): Promise<unknown> {
    return await (await pul.refer(id)).asAny()[method]!();
  }
  async besideUnready(name: string): Promise<void> {
    await Unready.spawn({ name, public: true });
  }
}
export const Relay: pul.RemoteClass<typeof RelayActor> = pul.remote(RelayActor, {
  name: "WorkerRelay",
  module: import.meta.url,
});

/** Never gets ready. */
class UnreadyActor {
  async onStart(): Promise<void> {
    await new Promise(() => {});
  }
}
const Unready = pul.remote(UnreadyActor, { name: "WorkerUnready" });

/** Writes into a file who it is as soon as it has started. */
class HeraldActor {
  readonly #file: string;
  constructor(file: string) {
    this.#file = file;
  }
  onStart(id: string): void {
    writeFileSync(this.#file, id);
  }
  hello(): string {
    return "hello";
  }
}
export const Herald: pul.RemoteClass<typeof HeraldActor> = pul.remote(HeraldActor, {
  name: "WorkerHerald",
  module: import.meta.url,
});

/** Fails in all the ways there are. */
class FragileActor {
  count = 0;
  file: string | undefined;

  incr(): number {
    return ++this.count;
  }
  fail(): never {
    throw new Error("broken");
  }
  crash(how: "throw" | "reject" | "exit"): void {
    setTimeout(() => {
      if (how === "throw") throw new Error("thrown in a timer");
      if (how === "reject") void Promise.reject(new Error("rejected in a timer"));
      if (how === "exit") exit();
    }, 1);
  }
  async hang(): Promise<void> {
    await new Promise(() => {});
  }
  /** Adds a line to a file when it stops. */
  writeAtStop(file: string): void {
    this.file = file;
  }
  onStop(reason: pul.TerminationReason): void {
    if (this.file !== undefined) appendFileSync(this.file, `${reason}\n`);
  }
  /** Computes for so many milliseconds, or until a folder is gone and many probes more. */
  spin(until: number | string): "done" {
    while (typeof until === "string" && existsSync(until)) blockFor(5);
    blockFor(typeof until === "number" ? until : 400);
    return "done";
  }
  /** Makes another one in the same worker, of which nobody else knows. */
  async another(): Promise<pul.ActorRef> {
    return (await Fragile.spawn()).$ref;
  }
  /** Computes when its turn is long over. */
  async spinLater(until: number | string): Promise<"done"> {
    await new Promise((resolve) => setTimeout(resolve, 1));
    return this.spin(until);
  }
  stop(): void {
    pul.context().stop();
  }
  thread(): string {
    return THREAD;
  }
}
export const Fragile: pul.RemoteClass<typeof FragileActor> = pul.remote(FragileActor, {
  name: "WorkerFragile",
  module: import.meta.url,
  restartPolicy: "on-failure",
  minBackoffMs: 1,
});

function exit(): void {
  const { process } = globalThis as unknown as { process: { exit(code: number): void } };
  process.exit(1);
}
