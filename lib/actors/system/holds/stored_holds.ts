/** Keeps a node informed of the holds in its storage, and changes them there. */

import { outsideCalls } from "../../actor/current_call.ts";
import type { HoldList, HoldRecord } from "../../../base/contracts/holds.ts";
import type { StorageOptions } from "../../../base/contracts/storage_options.ts";
import {
  backgroundClock,
  endsWithin,
  systemClock,
  type Timer,
} from "../../../base/platform/clock.ts";
import { loadHoldRecord } from "../services/lazy_services.ts";
import type { ServiceHost } from "../services/service_host.ts";
import { StorageWatch } from "../services/storage_watch.ts";
import { merged, storedListIn, textOf } from "./hold_list.ts";

/** The time between two readings. A replica learns of a hold this way. */
const POLL_MS = 1_500;
/** The pause after a failure while no reading has succeeded, since all work waits for one. */
const RETRY_MS = 500;
/** What `status` names while that lasts. */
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
  readonly #known: HoldList;
  readonly #onList: (list: HoldList) => void;
  readonly #isBusy: () => boolean;
  /** The last use of the record. Uses take turns, so that no reading undoes a later change. */
  #turn: Promise<unknown> = Promise.resolve();
  #timer: Timer | undefined = undefined;
  #isRead = false;
  #hasWarned = false;
  #isClosed = false;

  constructor(host: ServiceHost, { storage, known, onList, isBusy }: StoredHoldsOptions) {
    this.#isBusy = isBusy;
    this.#host = host;
    this.#known = known;
    this.#onList = onList;
    this.#record = loadHoldRecord(host, storage);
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
      this.#onList(list);
    };
    const done = outsideCalls(() => this.#turn.then(run));
    this.#turn = done.catch(() => {}); // the caller gets the error
    return done;
  }

  async #poll(): Promise<void> {
    const reading = this.#isRead || this.#known.holds.length === 0
      ? this.#use((record) => record.read())
      : this.update((list) => merged(list, this.#known));
    await reading.catch((error) => this.#onFailure(error));
    if (!this.#isClosed && this.#isBusy()) await this.#showBusy();
    if (this.#isClosed) return;
    const clock = this.#host.clock === systemClock ? backgroundClock : this.#host.clock;
    const poll = () => {
      void this.#poll();
    };
    this.#timer = outsideCalls(() => clock.setTimer(poll, this.#isRead ? POLL_MS : RETRY_MS));
  }

  /** Raises the version. That is how `holdUntilIdle` sees the work of processes that it cannot ask. */
  async #showBusy(): Promise<void> {
    const raised = (list: HoldList) => ({ ...list, version: list.version + 1 });
    await this.update(raised).catch((error) => this.#onFailure(error));
  }

  /** An outage is logged by the storage. It needs a word here only if it keeps work from starting. */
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
