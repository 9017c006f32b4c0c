/** The readers of `$changes` that wait on the owner of a key. They keep no entity awake. */

import { LocalAsk } from "../../actor/calls/local_ask.ts";
import { READ_ATTRIBUTE } from "../../actor/classes/methods.ts";
import { PulsingRuntimeError } from "../../errors.ts";
import { notHere } from "../errors.ts";
import { mayLackFields } from "../instance/new_fields.ts";
import { WATCH_MS, type Watched } from "../protocol.ts";
import { InitialStateCall, load } from "./activation.ts";
import type { EntityHost } from "./entity_host.ts";

/** The readers of one key. They share one read of the storage for each {@link WATCH_MS}. */
interface Audience {
  readonly readers: Set<Reader>;
  /** The last state that was read or stored here. */
  latest: Watched | undefined;
  freshUntil: number;
  /** How often the key was deleted, or has gone back to a lower revision. */
  resets: number;
  reading: Promise<Watched> | undefined;
}

interface Reader {
  /** Answers if the key has another revision than the reader has seen. */
  look(): void;
  leave(): void;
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
    // Either the answer of the storage was late, or another program has deleted the record.
    if (watched.revision <= (audience.latest?.revision ?? 0)) return this.onDeleted(key);
    audience.latest = watched;
    for (const reader of audience.readers) reader.look();
  }

  onDeleted(key: string): void {
    const audience = this.#audiences.get(key);
    if (audience === undefined) return;
    audience.resets++;
    audience.freshUntil = -Infinity;
    for (const reader of audience.readers) reader.look();
  }

  /** Sends away the readers of keys that have moved, and forgets keys without readers. */
  sweep(): void {
    for (const [key, { readers }] of this.#audiences) {
      if (readers.size > 0 && this.#host.owners.isOwn(key)) continue;
      this.#audiences.delete(key);
      for (const reader of readers) reader.leave();
    }
  }

  async #next(key: string, seen: number, signal: AbortSignal): Promise<Watched> {
    const audience = this.#audiences.get(key) ??
      {
        readers: new Set(),
        latest: undefined,
        freshUntil: -Infinity,
        resets: 0,
        reading: undefined,
      };
    const { promise, resolve, reject } = Promise.withResolvers<Watched>();
    const answer = (latest: Watched) => latest.revision !== seen && resolve(latest);
    const reader = {
      look: () => void this.#latest(key, audience, seen).then(answer, reject),
      leave: () => resolve({ revision: seen }),
    };
    const timer = this.#host.services.clock.setTimer(reader.leave, WATCH_MS);
    this.#audiences.set(key, audience);
    audience.readers.add(reader);
    signal.addEventListener("abort", reader.leave);
    reader.look();
    try {
      return await promise;
    } finally {
      timer.cancel();
      audience.readers.delete(reader);
      signal.removeEventListener("abort", reader.leave);
    }
  }

  /**
   * Reading again now and then shows what the other side of a partition has stored.
   *
   * A revision below `seen` is either old or that of a deleted key. Only a new read can tell.
   */
  async #latest(key: string, audience: Audience, seen: number): Promise<Watched> {
    const cached = () => {
      const { latest, freshUntil } = audience;
      const isFresh = this.#host.services.clock.now() < freshUntil;
      return isFresh && latest !== undefined && latest.revision >= seen ? latest : undefined;
    };
    if (cached() === undefined && audience.reading !== undefined) await audience.reading;
    return cached() ?? await (audience.reading ??= this.#refresh(key, audience)
      .finally(() => audience.reading = undefined));
  }

  async #refresh(key: string, audience: Audience): Promise<Watched> {
    const [{ latest: before, resets }, now] = [audience, this.#host.services.clock.now()];
    const read = await this.#read(key, audience);
    if (audience.resets === resets) audience.freshUntil = now + WATCH_MS;
    const { latest = read } = audience;
    return audience.latest = latest !== before && latest.revision > read.revision ? latest : read;
  }

  /** Takes an instance only for a key without a record, a migration, or new fields. */
  async #read(key: string, audience?: Audience): Promise<Watched> {
    const host = this.#host;
    const { revision, content } = await load(host, key);
    const { version, cls } = host.definition;
    const isCurrent = content?.version === version && !mayLackFields(cls, content);
    if (isCurrent) return { revision, state: content.state };
    if (revision === audience?.latest?.revision) return audience.latest;
    const slot = host.slotOf(key);
    const { state, isBare, writer, body } = slot.cell ?? {};
    if (state === "running" && !isBare && writer?.revision === revision && body !== undefined) {
      return { revision, state: body.state.stored.state };
    }
    // An open stream must not bring a deleted entity back.
    const call = audience !== undefined && revision === 0
      ? new InitialStateCall()
      : new LocalAsk(READ_ATTRIBUTE, ["state"]);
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
