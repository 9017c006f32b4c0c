/** The contract of the thread that renews leases while a job blocks the thread of its node. */

import type { StorageOptions } from "./storage_options.ts";

/** A worker or reader whose leases are to be kept. Part of the protocol between nodes. */
export interface LeaseHolder {
  readonly id: string;
  readonly queue: string;
  readonly numBuckets: number;
  readonly leaseMs: number;
}

/** The options with which the keeper reaches the cluster. */
export interface KeeperAccess {
  readonly cluster: string;
  /** Absent if the links go through the `storage`. */
  readonly transport?: "tcp" | "websocket";
  readonly storage?: StorageOptions;
  readonly passphrase: string;
  readonly acceptedPassphrase: string;
  readonly seeds?: readonly string[];
  readonly headAddr?: string;
}

/** Tells the keeper that the node's thread runs, and what to do when it stops running. */
export interface Heartbeat {
  /** The time until the next heartbeat, in milliseconds. */
  readonly intervalMs: number;
  /** `undefined` while there is no other node to connect to. */
  readonly access: KeeperAccess | undefined;
  /**
   * Each holder, with shared memory that holds the wall time of its last lease renewal in each
   * bucket.
   */
  readonly holders: readonly (readonly [holder: LeaseHolder, keptAt: SharedArrayBuffer])[];
}

/** A running keeper. It does not keep the process alive. */
export interface KeeperThread {
  beat(heartbeat: Heartbeat): void;
  /** Lets it close its links, and waits for its end. */
  stop(): Promise<void>;
}
