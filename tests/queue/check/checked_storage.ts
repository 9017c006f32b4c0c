/** The storage of a checked queue, which all processes reach, with its servers and their faults. */

import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import type * as pul from "../../../mod.ts";
import { NatsCluster } from "../../nats/nats_cluster.ts";
import { NatsProcess } from "../../nats/nats_server.ts";
import { startSetup } from "../../postgres/setup.ts";

/** Which storage to check. */
export interface StorageChoice {
  readonly backend: "sqlite" | "nats" | "postgres" | "memory";
  /** How many NATS servers there are. Three get faults of their own, one after the other. */
  readonly servers?: "1" | "3";
  /** Whether PostgreSQL is reached through PgBouncer. */
  readonly hasPgBouncer?: boolean;
  /** Whether PostgreSQL fails over to synchronous standbys. */
  readonly failsOver?: boolean;
  readonly durability: "flush" | "always";
}

/** A storage whose servers run. */
export interface CheckedStorage extends AsyncDisposable {
  readonly options: pul.QueueStorageOptions;
  /** Strikes the servers until the signal aborts, and resolves when they are healthy. */
  rollFaults?(signal: AbortSignal, onFault: (kind: string, text: string) => void): Promise<void>;
}

/** @param folder Takes the files of "sqlite". */
export async function startStorage(choice: StorageChoice, folder: string): Promise<CheckedStorage> {
  const { backend, durability } = choice;
  if (backend === "nats") return await startNats(choice);
  if (backend === "postgres") return await startPostgres(choice);
  const storagePath = join(folder, "queue");
  await mkdir(storagePath);
  const options = backend === "sqlite" ? { backend, storagePath, durability } : { backend };
  return { options, async [Symbol.asyncDispose]() {} };
}

async function startNats({ backend, servers }: StorageChoice): Promise<CheckedStorage> {
  if (servers !== "3") {
    const server = await NatsProcess.start();
    const options = { backend, backendOptions: { servers: server.address } };
    return { options, [Symbol.asyncDispose]: () => server[Symbol.asyncDispose]() };
  }
  const cluster = await NatsCluster.start();
  return {
    options: { backend, backendOptions: cluster.backendOptions },
    rollFaults: (signal, onFault) =>
      cluster.rollFaults(signal, ({ kind, server, lastsMs }) => {
        onFault(`NATS ${kind}`, `${kind} of NATS server ${server}, ${lastsMs} ms`);
      }),
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose](),
  };
}

async function startPostgres(
  { backend, hasPgBouncer, failsOver }: StorageChoice,
): Promise<CheckedStorage> {
  const setup = await startSetup({ pgbouncer: hasPgBouncer, failover: failsOver });
  return {
    options: { backend, backendOptions: setup.backendOptions },
    rollFaults: (signal, onFault) => setup.rollFaults(signal, (name) => onFault(name, name)),
    [Symbol.asyncDispose]: () => setup[Symbol.asyncDispose](),
  };
}
