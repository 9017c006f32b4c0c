/** A storage that all simulated nodes reach over a slow and unreliable connection. */

import type * as pul from "../../../mod.ts";
import { MemoryStorage } from "../../../lib/services/entity/storage/memory_storage.ts";
import { RecordCodec } from "../../../lib/services/entity/storage/record_codec.ts";
import { sleep } from "../../../lib/base/platform/clock.ts";
import type { Draws } from "../../robustness/simulation/draws.ts";
import type { Ledger } from "./ledger.ts";

/** The items that one request reads. */
const PAGE = 4;

type FullStorage =
  & pul.EntityStorage
  & Required<Pick<pul.EntityStorage, "commit" | "delete" | "readItems">>;

/** Changes the storage of one node, to plant a fault. */
export type Tamper = (
  storage: FullStorage,
  records: MemoryStorage,
) => Partial<pul.EntityStorage>;

/** Is told of a write at the moment when the storage accepts it. */
export interface Watcher {
  (key: string, record: Write): void;
  onDelete?(key: string): void;
}

type Write = pul.EntityRecord & { readonly changes?: readonly pul.ItemChange[] };

const codec = new RecordCodec({ attach() {}, detach: () => undefined });

export class SimulatedStorage {
  readonly writes: { key: string; entries: readonly string[] }[] = [];
  /** Whether some requests, and some of their answers, are lost. */
  isFlaky = false;
  /** Until this wall time, all requests and answers are lost. Each fails after the delay. */
  outage = { until: 0, delayMs: 0 };
  /** By the name of their class. */
  readonly #records = new Map<string, MemoryStorage>();
  readonly #draws: Draws;
  readonly #tamper: Tamper | undefined;
  readonly #maxDelayMs: number;

  constructor(draws: Draws, maxDelayMs: number, tamper?: Tamper) {
    this.#draws = draws;
    this.#maxDelayMs = maxDelayMs;
    this.#tamper = tamper;
  }

  /** Has only the methods that every storage must have. */
  readonly plainBackend: pul.EntityBackend = (opening) => {
    const { load, store, due, count, close } = this.backend(opening);
    return { load, store, due, count, close };
  };

  readonly backend = (opening: pul.EntityOpening): pul.EntityStorage => this.#open(opening);

  watchedBackend(watcher: Watcher | undefined): pul.EntityBackend {
    return (opening) => this.#open(opening, watcher);
  }

  #open({ clock, name }: pul.EntityOpening, watcher?: Watcher): pul.EntityStorage {
    const records = this.#records.getOrInsertComputed(name, () => new MemoryStorage());
    const travel = async () => {
      await sleep(clock, this.#draws.int(0, this.#maxDelayMs));
      if (clock.wallTime() < this.outage.until) {
        await sleep(clock, this.outage.delayMs);
        throw new Error("connection refused");
      }
      if (this.isFlaky && this.#draws.int(1, 10) === 1) throw new Error("connection reset");
    };
    const request = <R>(serve: () => R) => travel().then(serve).finally(travel);
    const write = (key: string, record: Write, serve: () => number | undefined) =>
      request(() => {
        const revision = serve();
        if (revision !== undefined) watcher?.(key, record);
        return revision;
      });
    const storage: FullStorage = {
      load: (key) => request(() => records.load(key)),
      store: (key, record, expected) =>
        write(key, record, () => this.#store(records, key, record, expected)),
      commit: (key, record, expected) =>
        write(key, record, () => records.commit(key, record, expected)),
      delete: (key, expected) =>
        request(() => {
          const isDeleted = records.delete(key, expected);
          if (isDeleted) watcher?.onDelete?.(key);
          return isDeleted;
        }),
      async *readItems(key, query) {
        // In pages, between which others may write.
        const items = records.readItems(key, query);
        for (let isFull = true; isFull;) {
          const page = await request(() => Array.from({ length: PAGE }, () => items.next().value));
          yield* page.filter((item) => item !== undefined);
          isFull = page.at(-1) !== undefined;
        }
      },
      due: (until) => records.due(until),
      count: () => records.count(),
      close() {},
    };
    return { ...storage, ...this.#tamper?.(storage, records) };
  }

  #store(
    records: MemoryStorage,
    key: string,
    record: pul.EntityRecord,
    expected: number,
  ): number | undefined {
    const revision = records.store(key, record, expected);
    const { entries = [] } = codec.decode(codec.fromRecord(record.bytes, key).state) as Partial<
      Ledger["state"]
    >;
    if (revision !== undefined) this.writes.push({ key, entries });
    return revision;
  }
}
