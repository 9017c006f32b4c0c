/** A storage of runs that lists its requests. */

import type * as pul from "../../mod.ts";
import { MemoryStorage } from "../../lib/services/entity/storage/memory_storage.ts";

/** Records in memory, which outlast the nodes that open them. */
export class CountedStorage {
  readonly records: MemoryStorage = new MemoryStorage();
  /** A commit waits for this. */
  gate: Promise<void> | undefined = undefined;
  /** The requests for the run `"r"`. */
  #requests: string[] = [];

  readonly backend = (): pul.EntityStorage => {
    const { records } = this;
    const note = <R>(name: string, key: string, answer: R) => {
      if (key === '"r"') this.#requests.push(name);
      return answer;
    };
    return {
      id: "counted",
      load: (key) => note("load", key, records.load(key)),
      revision: (key) => note("check", key, records.revision(key)),
      readItems: (key, query, _revision, onRevision) => {
        onRevision?.(records.revision(key));
        const items = [...records.readItems(key, query)];
        return note(`read ${items.length}`, key, items);
      },
      store: (...write) => records.store(...write),
      commit: async (key, record, expected) => {
        await this.gate;
        const revision = records.commit(key, record, expected);
        return note(revision === undefined ? "refused" : "write", key, revision);
      },
      delete: (...write) => records.delete(...write),
      due: (until) => records.due(until),
      count: () => records.count(),
      close() {},
    };
  };

  /** The requests since the last call, such as `"load"`, `"write"` and `"read 3"`. */
  take(): string[] {
    return this.#requests.splice(0);
  }
}
