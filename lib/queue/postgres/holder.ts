/**
 * What the buckets of one node share: the client, their commits, and one heartbeat.
 *
 * Behind PgBouncer no lock lasts longer than a transaction. So a node renews a row that lists the
 * claims it holds. This only keeps two clusters from taking a bucket from each other over and over.
 * The safety of the records depends on no clock; see `claim.ts`.
 *
 * @module
 */

import { Batcher } from "../../postgres/batcher.ts";
import { PostgresClient } from "../../postgres/client.ts";
import type { PostgresOptions } from "../../postgres/options.ts";
import { ensureTables } from "../../postgres/tables.ts";
import { type Clock, endsWithin, type Timer } from "../../world/clock.ts";
import { randomId, systemRandom } from "../../world/random.ts";
import type { BucketOpening } from "../storage.ts";
import { type SharedCommits, sharedCommits } from "./shared_commits.ts";
import { QUEUE_TABLES } from "./tables.ts";

/** How many heartbeats are sent in the time for which one is valid. */
const RENEWALS = 4;

const holders = new Map<string, Holder>();

/** Holds the claims of one node. It lives from the first claim to the release of the last one. */
export class Holder {
  /** Never repeats, even if a failover has lost the newest rows. */
  readonly id: string = randomId(systemRandom);
  readonly client: PostgresClient;
  readonly commits: SharedCommits;
  readonly #key: string;
  readonly #clock: Clock;
  readonly #holdMs: number;
  readonly #claims = new Set<number>();
  readonly #renewals: Batcher<void, void>;
  #lastClaim = 0;
  /** The claims that are held, or are being released. */
  #users = 0;
  #prepared: Promise<void> | undefined = undefined;
  #timer: Timer | undefined = undefined;

  /** Use {@link Holder.of}. */
  constructor(key: string, options: PostgresOptions, opening: BucketOpening, holdMs: number) {
    const { clock } = opening;
    this.client = new PostgresClient(options, opening);
    this.commits = sharedCommits(this.client, this.id, clock);
    this.#key = key;
    this.#clock = clock;
    this.#holdMs = holdMs;
    const run = (_: unknown, since: number) => this.#renew(since).then(() => []);
    this.#renewals = new Batcher({ clock, concurrency: 1, sizeOf: () => 0, run });
  }

  /** The holder of a node for these options. Call {@link Holder.addClaim} at once. */
  static of(options: PostgresOptions, opening: BucketOpening, holdMs: number): Holder {
    const key = JSON.stringify([opening.nodeId, options]);
    const holder = holders.get(key) ?? new Holder(key, options, opening, holdMs);
    holders.set(key, holder);
    return holder;
  }

  /** Returns the number of a new claim, which must be released. */
  addClaim(): number {
    this.#users++;
    this.#lastClaim++;
    this.#claims.add(this.#lastClaim);
    return this.#lastClaim;
  }

  /** Makes the tables if there are none, and shows all claims to other nodes. */
  async announce(): Promise<void> {
    this.#prepared ??= this.#prepare().catch((error) => {
      this.#prepared = undefined;
      throw error;
    });
    await this.#prepared;
    await this.#renewals.add();
  }

  /**
   * Releases a claim. Never fails: a claim also ends with the next heartbeat, or when they stop.
   */
  async release(claim: number): Promise<void> {
    this.#claims.delete(claim);
    if (this.#timer !== undefined) {
      await endsWithin(this.#clock, this.#renewals.add().catch(() => {}), this.#holdMs);
    }
    this.#users--;
    if (this.#users > 0) return;
    holders.delete(this.#key);
    this.#timer?.cancel();
    await this.client.close();
  }

  async #prepare(): Promise<void> {
    await ensureTables(this.client, QUEUE_TABLES);
    const table = `${this.client.options.schema}.queue_holders`;
    await this.client.write([[`DELETE FROM ${table} WHERE held_until < now()`]]);
    this.#renewLater();
  }

  #renewLater(): void {
    if (this.#users === 0) return;
    this.#timer = this.#clock.setTimer(async () => {
      await this.#renewals.add().catch(() => {}); // the pool logs an outage, and writes report it
      this.#renewLater();
    }, this.#holdMs / RENEWALS);
  }

  async #renew(since: number): Promise<void> {
    await this.client.write([[
      `INSERT INTO ${this.client.options.schema}.queue_holders
        VALUES ($1, $2, now() + $3 * interval '1 ms') ON CONFLICT (id)
        DO UPDATE SET claims = excluded.claims, held_until = excluded.held_until`,
      this.id,
      [...this.#claims],
      this.#holdMs,
    ]], since);
  }
}
