/** The readers of `$changes` that wait on the owner of a key. They keep no entity awake. */

import { LocalAsk } from "../../actor/calls/local_ask.ts";
import { READ_ATTRIBUTE } from "../../actor/classes/methods.ts";
import { PulsingRuntimeError } from "../../errors.ts";
import { notHere } from "../errors.ts";
import { WATCH_MS, type Watched } from "../protocol.ts";
import { load } from "./activation.ts";
import type { EntityHost } from "./entity_host.ts";

/** The readers of one key. They share one read of the storage for each {@link WATCH_MS}. */
interface Audience {
  readonly readers: Set<(watched?: Watched) => void>;
  /** The last state that was read or stored here. */
  latest: Watched | undefined;
  freshUntil: number;
  reading: Promise<Watched> | undefined;
}

/** The readers of one host. */
export class ChangeWatchers {
  readonly #host: EntityHost;
  readonly #audiences = new Map<string, Audience>();
  #count = 0;

  constructor(host: EntityHost) {
    this.#host = host;
  }

  /**
   * Resolves when a key has another revision than `seen`, or after {@link WATCH_MS}.
   *
   * @param seen -1 for a new reader, which always gets a state that was read after its call.
   */
  async watch(key: string, seen: number, signal: AbortSignal): Promise<Watched> {
    const { services: { node }, definition: { name }, handover } = this.#host;
    // Each reader is a running call of the host, which needs room for its other calls.
    if (this.#count >= node.limits.runningCalls / 2) throw tooManyReaders(name);
    this.#count++;
    try {
      if (!await handover.untilFree(key)) throw notHere(name, node.nodeId);
      return seen < 0 ? await this.#read(key) : await this.#next(key, seen, signal);
    } finally {
      this.#count--;
    }
  }

  onStored(key: string, watched: Watched): void {
    const audience = this.#audiences.get(key);
    if (audience === undefined) return;
    audience.latest = watched;
    for (const answer of audience.readers) answer(watched);
  }

  /** Sends away the readers of keys that have moved, and forgets keys without readers. */
  sweep(): void {
    for (const [key, { readers }] of this.#audiences) {
      if (readers.size > 0 && this.#host.owners.isOwn(key)) continue;
      this.#audiences.delete(key);
      for (const answer of readers) answer();
    }
  }

  async #next(key: string, seen: number, signal: AbortSignal): Promise<Watched> {
    const audience = this.#audiences.get(key) ??
      { readers: new Set(), latest: undefined, freshUntil: -Infinity, reading: undefined };
    const { promise, resolve, reject } = Promise.withResolvers<Watched | undefined>();
    const leave = () => resolve(undefined);
    const timer = this.#host.services.clock.setTimer(leave, WATCH_MS);
    this.#audiences.set(key, audience);
    audience.readers.add(resolve);
    signal.addEventListener("abort", leave);
    this.#latest(key, audience).then((latest) => latest.revision > seen && resolve(latest), reject);
    try {
      const watched = await promise;
      return watched !== undefined && watched.revision > seen ? watched : { revision: seen };
    } finally {
      timer.cancel();
      audience.readers.delete(resolve);
      signal.removeEventListener("abort", leave);
    }
  }

  /** Reading again now and then shows what the other side of a partition has stored. */
  async #latest(key: string, audience: Audience): Promise<Watched> {
    const now = this.#host.services.clock.now();
    if (audience.latest !== undefined && now < audience.freshUntil) return audience.latest;
    audience.reading ??= this.#read(key, audience.latest?.revision ?? 0)
      .finally(() => audience.reading = undefined);
    const read = await audience.reading;
    audience.freshUntil = now + WATCH_MS;
    const { latest } = audience;
    return audience.latest = latest !== undefined && latest.revision >= read.revision
      ? latest
      : read;
  }

  /** Only the first state of a key, and one that needs a migration, take an instance. */
  async #read(key: string, known = -1): Promise<Watched> {
    const host = this.#host;
    const { revision, content } = await load(host, key);
    if (content?.version === host.definition.version) return { revision, state: content.state };
    if (revision === known) return { revision };
    const [slot, call] = [host.slotOf(key), new LocalAsk(READ_ATTRIBUTE, ["state"])];
    const stored = slot.cell?.state === "running" ? slot.cell.body?.state.stored : undefined;
    if (stored !== undefined) return { revision, state: stored.state };
    slot.post(call);
    return { revision, state: host.codec.encode(await call.reply) };
  }
}

function tooManyReaders(name: string): PulsingRuntimeError {
  return new PulsingRuntimeError(
    `Cannot read the changes of "${name}": its node has too many readers (limit "runningCalls")`,
    { kind: "limit-exceeded", retryable: true },
  );
}
