/** Lets tests choose whether threads send clones, which otherwise only those of Bun do. */

import { cloning } from "../../lib/actors/wire/plain_copy.ts";
import * as pul from "../../mod.ts";

class MirrorActor {
  readonly #seen: unknown[] = [];
  switchClones(isOn: boolean): void {
    switchClones(isOn);
  }
  echo(value: unknown): unknown {
    return value;
  }
  take(value: unknown): void {
    this.#seen.push(value);
  }
  *seen(): Generator<unknown> {
    yield* this.#seen;
  }
  /** Sends some items, and at the same time reads as many. Its last item is their total length. */
  async *swap(items: readonly string[], given: AsyncIterable<string>): AsyncGenerator<unknown> {
    const read = Array.fromAsync(given);
    yield* items;
    yield (await read).join("").length;
  }
  /** Returns an object that it changes as soon as it can. */
  changing(): { count: number } {
    const result = { count: 1 };
    queueMicrotask(() => result.count++);
    return result;
  }
}

export const Mirror: pul.RemoteClass<typeof MirrorActor> = pul.remote(MirrorActor, {
  module: import.meta.url,
});

/** Lets this thread clone values of any size, or none, until the result is disposed. */
export function switchClones(isOn: boolean): Disposable {
  const { minBytes } = cloning;
  cloning.minBytes = isOn ? 0 : Infinity;
  return { [Symbol.dispose]: () => void (cloning.minBytes = minBytes) };
}

/** Starts a system with one worker, and switches the clones of both threads. */
export async function systemWithClones(
  isOn: boolean,
  limits: Partial<pul.Limits> = {},
): Promise<{ readonly system: pul.ActorSystem } & AsyncDisposable> {
  await using opening = new AsyncDisposableStack();
  opening.use(switchClones(isOn));
  const system = opening.use(
    await pul.actorSystem({ storage: "memory", workers: 1, limits, logger: pul.silentLogger }),
  );
  const mirror = await Mirror.spawn({ system, placement: "worker" });
  await mirror.switchClones(isOn);
  await mirror.$stop();
  const all = opening.move();
  return { system, [Symbol.asyncDispose]: () => all.disposeAsync() };
}
