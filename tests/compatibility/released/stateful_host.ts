/**
 * A node with entities, jobs and a gateway. Today and the releases run this same file.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { ActorSystem, EntityOptions, InitOptions } from "../../../mod.ts";
import { type CallAll, hostJournals } from "./journals.ts";
import { entry, pul, startSystem } from "./package.ts";

/** Where entities and queues are stored; it can be written as JSON. */
export type Storage = Pick<EntityOptions, "storagePath" | "backendOptions"> & {
  readonly backend: "memory" | "sqlite" | "nats" | "postgres";
};

type Key = string | readonly string[];

/** With so many keys, both nodes own some. */
const KEYS: readonly Key[] = Array.from({ length: 24 }, (_, n) => n % 2 ? `ü/${n}` : ["a", `${n}`]);

const WAIT = { timeoutMs: 30_000 };

class Account {
  state = { entries: [] as unknown[], rung: [] as string[] };

  add(entry: unknown): number {
    return this.state.entries.push(entry);
  }
  read(): Account["state"] {
    return this.state;
  }
  refuse(): never {
    this.state.entries.push("undone");
    throw new pul.PulsingBusinessError(402, "no");
  }
  async *entries(): AsyncGenerator<unknown> {
    yield* this.state.entries;
  }
  async readOther(key: Key): Promise<number> {
    return (await pul.entity<typeof Account>("Account").at(key).read()).entries.length;
  }
  async remind(name: string, afterMs: number): Promise<void> {
    await pul.context().schedule<Account>(name, { afterMs }).ring(name);
  }
  async remindDaily(): Promise<void> {
    await pul.context().schedule<Account>("daily", { cron: "@daily" }).ring("daily");
  }
  ring(name: string): void {
    this.state.rung.push(name);
  }
}

/** What the call of a round adds to each account. */
function entryOf(round: number): unknown {
  return { at: new Date(round), sum: BigInt(round), tags: new Set([Uint8Array.of(round)]) };
}

/** One node, and what tests let it do. */
export class StatefulHost implements AsyncDisposable {
  readonly #system: ActorSystem;
  readonly #storage: Storage;
  readonly #accounts;
  #journals: CallAll | undefined = undefined;
  readonly #done: unknown[] = [];

  constructor(system: ActorSystem, storage: Storage) {
    this.#system = system;
    this.#storage = storage;
    this.#accounts = pul.entity(Account, { ...storage, name: "Account", system });
  }

  static async start(storage: Storage, options: InitOptions): Promise<StatefulHost> {
    const { gateway } = await entry<typeof import("../../../lib/gateway/mod.ts")>("gateway");
    const app = gateway({ entities: { Account: ["read", "refuse", "entries", "$changes"] } });
    const limits = { shutdownTimeoutMs: 60_000, ...options.limits };
    return new StatefulHost(await startSystem({ http: app.fetch, ...options, limits }), storage);
  }

  get system(): ActorSystem {
    return this.#system;
  }

  /** Finds the entries of all earlier rounds in every account, and adds one. */
  async useEntities(round: number): Promise<void> {
    const entries = Array.from({ length: round + 1 }, (_, n) => entryOf(n));
    await Promise.all(KEYS.map(async (key) => {
      const account = this.#accounts.at(key).$with(WAIT);
      assert.deepEqual((await account.read()).entries, entries.slice(0, -1));
      await assert.rejects(account.refuse(), { code: 402 });
      assert.equal(await account.add(entries.at(-1)), round + 1);
      assert.deepEqual(await Array.fromAsync(account.entries()), entries);
    }));
    for (const [index, key] of KEYS.slice(1).entries()) {
      assert.equal(await this.#accounts.at(KEYS[index]!).$with(WAIT).readOther(key), round + 1);
    }
  }

  async setTimers(name: string, afterMs: number): Promise<void> {
    await Promise.all(KEYS.map((key) => this.#accounts.at(key).$with(WAIT).remind(name, afterMs)));
  }
  /** Tries to set a cron timer in each account, and returns the different error messages. */
  async setCronTimers(): Promise<string[]> {
    const tries = KEYS.map((key) => this.#accounts.at(key).$with(WAIT).remindDaily());
    const failed = (await Promise.allSettled(tries)).filter((one) => one.status === "rejected");
    return [...new Set(failed.map(({ reason }) => `${reason.message}`))];
  }
  /** Follows each account until a timer has run there. That does not wake it. */
  async awaitTimers(name: string): Promise<void> {
    await Promise.all(KEYS.map(async (key) => {
      for await (const { rung } of this.#accounts.at(key).$changes()) {
        if (rung.includes(name)) break;
      }
    }));
  }

  /** Calls a method of every journal. The node hosts them from the first call on. */
  journals(...call: Parameters<CallAll>): Promise<string[]> {
    return (this.#journals ??= hostJournals(this.#system, this.#storage))(...call);
  }

  /** Uses this package's client with the gateway of another node. */
  async useGateway(addr: string, entries: number): Promise<void> {
    const { connect } = await entry<typeof import("../../../lib/client/mod.ts")>("client");
    await using cluster = await connect(`http://${addr}`, { connectTimeoutMs: 60_000 });
    const account = cluster.entity<typeof Account>("Account").at(KEYS[0]!);
    assert.equal((await account.read()).entries.length, entries);
    assert.equal((await Array.fromAsync(account.entries())).length, entries);
    await assert.rejects(account.refuse(), { code: 402 });
    for await (const state of account.$changes()) {
      return assert.equal(state.entries.length, entries);
    }
  }

  /** Puts a job that is due, one that is delayed, and one that will fail. */
  async putJobs(round: number): Promise<void> {
    await using writer = await this.#system.queue.write("mail", {
      ...this.#storage,
      numBuckets: 8,
    });
    await writer.put({ id: `due ${round}` }, { jobId: `due ${round}` });
    await writer.put({ id: `due ${round}` }, { jobId: `due ${round}` }); // is stored once
    await writer.put({ id: `delayed ${round}` }, { delayMs: 300 });
    await writer.put({ id: `failing ${round}` });
    await writer.flush();
  }
  async work(): Promise<void> {
    await this.#system.queue.work("mail", ({ id }) => {
      if (`${id}`.startsWith("failing")) throw new RangeError(`${id}`);
      this.#done.push(id);
    }, { ...this.#storage, numBuckets: 8, attempts: 2, minBackoffMs: 10 });
  }
  /** The jobs that this node has done. */
  done(): unknown[] {
    return this.#done;
  }
  async deadLetters(): Promise<string[]> {
    const jobs = await (await this.#system.queue.deadLetters("mail", this.#storage)).list();
    return jobs.map(({ error, attempts }) => `${error.name}: ${error.message}, ${attempts}`).sort();
  }

  async leave(): Promise<void> {
    await this.#system.shutdown();
  }
  async [Symbol.asyncDispose](): Promise<void> {
    await this.leave();
    await this.#accounts[Symbol.asyncDispose]();
  }
}

/** What `startNode` calls. */
export const start: typeof StatefulHost.start = StatefulHost.start;
