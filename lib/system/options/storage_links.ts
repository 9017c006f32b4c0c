/** `addr: "storage"` and `seeds: ["storage"]`: links that go through the node's database. */

import type { StorageOptions } from "../../contracts/storage_options.ts";
import type { Transport } from "../../contracts/transport.ts";
import { PulsingRuntimeError } from "../../errors.ts";
import type { NodeBasics } from "../../actor/cell/cell_node.ts";
import type { Discovery } from "./discovery_options.ts";
import type { InitOptions } from "./init_options.ts";

/** The value of `addr`, or the only one of `seeds`. */
export const STORAGE_ADDRESS = "storage";

/** The options that need a port, or name another way to the cluster, and their variables. */
const REFUSED: readonly (readonly [option: keyof InitOptions, variable?: string])[] = [
  ["advertise", "PULSING_ADVERTISE"],
  ["discovery", "PULSING_DISCOVERY"],
  ["meetingPoint"],
  ["headAddr"],
  ["isHeadNode"],
  ["transport"],
  ["http"],
];

/** Makes the transport of a node, which gets its packets under the name `host`. */
export type MakeStorageTransport = (
  backendOptions: Readonly<Record<string, unknown>>,
  node: Pick<NodeBasics, "nodeId" | "clock" | "logger">,
  host: string,
) => Transport & AsyncDisposable;

let loader: (() => Promise<MakeStorageTransport>) | undefined;

/** Sets how to load the transport; called once by `mod.ts`. */
export function setStorageTransportLoader(load: () => Promise<MakeStorageTransport>): void {
  loader = load;
}

/** Loads the transport. */
export async function loadStorageTransport(): Promise<MakeStorageTransport> {
  if (loader !== undefined) return await loader();
  throw new PulsingRuntimeError('Cannot link through the storage: import "@pulsing/core" first', {
    kind: "unsupported",
  });
}

/** Whether the options make a member or a visitor of a cluster whose links go through the storage. */
export function hasStorageLinks(
  { addr, seeds = [] }: { readonly addr?: string | undefined; readonly seeds?: readonly string[] },
): boolean {
  return addr === STORAGE_ADDRESS || seeds.includes(STORAGE_ADDRESS);
}

/** @throws {TypeError} Another option contradicts such links. */
export function checkStorageLinks(options: InitOptions, metricsToken: string | undefined): void {
  const { addr, seeds = [] } = options;
  if (![addr ?? STORAGE_ADDRESS, ...seeds].every((one) => one === STORAGE_ADDRESS)) {
    throw refusal(
      'nodes with a port cannot join such a cluster, give "addr" and "seeds" (or PULSING_ADDR ' +
        'and PULSING_SEEDS) no other value than "storage"',
    );
  }
  const [option, variable] = REFUSED.find(([name]) => options[name]) ?? [];
  if (option !== undefined) {
    throw refusal(`the node has no port, remove "${option}"${variable ? ` or ${variable}` : ""}`);
  }
  if (addr === undefined) return;
  if (metricsToken !== undefined) {
    throw refusal(
      'the node has no port for /metrics, remove "metricsToken" or PULSING_METRICS_TOKEN, and ' +
        "export the metrics with OpenTelemetry",
    );
  }
  if (options.joinTimeoutMs === 0) {
    throw refusal('the node must wait for the database, set "joinTimeoutMs" above 0');
  }
}

/**
 * The database that carries the links and lists the nodes.
 *
 * @throws {TypeError} The storage is not PostgreSQL.
 */
export function databaseOf(storage: StorageOptions | undefined): Exclude<Discovery, string> {
  if (storage?.backend !== "postgres") {
    const found = storage === undefined ? "none is set" : `it is "${storage.backend}"`;
    throw refusal(`that needs PostgreSQL as "storage" or PULSING_STORAGE, but ${found}`);
  }
  const { maxBytes: _, ...backendOptions } = storage.backendOptions ?? {};
  return { backend: "postgres", backendOptions };
}

function refusal(why: string): TypeError {
  return new TypeError(`Cannot use the address "storage": ${why}`);
}
