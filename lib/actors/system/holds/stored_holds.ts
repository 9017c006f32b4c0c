/**
 * Keeps a node's list of holds in step with its storage. A _hold_ is an operator's order that keeps
 * steps, jobs, timers and schedules from starting. All holds are in one stored record, which this
 * file polls and updates.
 *
 * @module
 */

import { outsideCalls } from "../../actor/current_call.ts";
import type { HoldList, HoldRecord } from "../../../base/contracts/holds.ts";
import type { StorageOptions } from "../../../base/contracts/storage_options.ts";
import {
  backgroundClock,
  endsWithin,
  systemClock,
  type Timer,
} from "../../../base/platform/clock.ts";
import { Mutex } from "../../../base/platform/mutex.ts";
import { loadHoldRecord } from "../services/lazy_services.ts";
import type { ServiceHost } from "../services/service_host.ts";
import { StorageWatch } from "../services/storage_watch.ts";
import { merged, storedListIn, textOf } from "./hold_list.ts";

/** The time between two reads. Processes that share only the storage learn of holds this way. */
const POLL_MS = 1_500;
/** The pause after a failure while no reading has succeeded, since all work waits for one. */
const RETRY_MS = 500;
/** The subject under which `status` lists such failures. */
const SUBJECT = "the holds";

/** What {@link StoredHolds} works with. */
export interface StoredHoldsOptions {
  readonly storage: StorageOptions;
  /** The holds from before the node had a storage. They are added to the stored ones. */
  readonly known: HoldList;
  /** Gets the list after each reading and each change. */
  onList(list: HoldList): void;
  /** Whether the node still runs work although all work is held. */
  isBusy(): boolean;
}

/** Reads the record until the system ends. After a failure, the last reading stays valid. */
export class StoredHolds {
  /** Resolves when the first reading has succeeded or failed. */
  readonly firstTry: Promise<void>;
  readonly #host: ServiceHost;
  readonly #record: Promise<HoldRecord>;
  readonly #options: StoredHoldsOptions;
  /** Reads and changes run one at a time, so that a slow read cannot undo a later change. */
  readonly #mutex = new Mutex();
  #timer: Timer | undefined = undefined;
  #isRead = false;
  #hasWarned = false;
  #isClosed = false;

  constructor(host: ServiceHost, options: StoredHoldsOptions) {
    this.#host = host;
    this.#options = options;
    this.#record = loadHoldRecord(host, options.storage);
    this.firstTry = this.#poll();
    host.onShutdown("hand-over", (timeoutMs) => endsWithin(host.clock, this.#close(), timeoutMs));
  }

  /** @throws {PulsingRuntimeError} Kind `"storage-failed"`. */
  update(change: (list: HoldList) => HoldList): Promise<void> {
    return this.#use((record) =>
      record.update((text) => {
        const list = storedListIn(text);
        const next = change(list);
        return next === list ? text : textOf(next);
      })
    );
  }

  #use(use: (record: HoldRecord) => Promise<string | undefined>): Promise<void> {
    const run = async () => {
      const list = storedListIn(await use(await this.#record));
      if (!this.#isRead) this.#host.service(StorageWatch).end(SUBJECT);
      this.#isRead = true;
      this.#options.onList(list);
    };
    return Promise.resolve(outsideCalls(() => this.#mutex.run(run)));
  }

  async #poll(): Promise<void> {
    const reading = this.#isRead || this.#options.known.holds.length === 0
      ? this.#use((record) => record.read())
      : this.update((list) => merged(list, this.#options.known));
    await reading.catch((error) => this.#onFailure(error));
    if (!this.#isClosed && this.#options.isBusy()) await this.#showBusy();
    if (this.#isClosed) return;
    const clock = this.#host.clock === systemClock ? backgroundClock : this.#host.clock;
    const poll = () => {
      void this.#poll();
    };
    this.#timer = outsideCalls(() => clock.setTimer(poll, this.#isRead ? POLL_MS : RETRY_MS));
  }

  /**
   * Raises the version of the list to signal that this node still runs work. That is how
   * `holdUntilIdle` detects work in processes that it cannot call.
   */
  async #showBusy(): Promise<void> {
    const raised = (list: HoldList) => ({ ...list, version: list.version + 1 });
    await this.update(raised).catch((error) => this.#onFailure(error));
  }

  /**
   * The storage logs outages itself. This warns only while no read has succeeded, as no work starts
   * until then.
   */
  #onFailure(error: unknown): void {
    if (this.#isRead || this.#isClosed) return;
    this.#host.service(StorageWatch).addError(SUBJECT, error);
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    this.#host.logger.warn("no work starts until the storage tells whether it is held", { error });
  }

  async #close(): Promise<void> {
    this.#isClosed = true;
    this.#timer?.cancel();
    await this.#record.then((record) => record.close()).catch(() => {}); // nothing is unwritten
  }
}
