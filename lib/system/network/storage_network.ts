/** The network of a member or a visitor whose links go through its database. */

import { outsideCalls } from "../../actor/current_call.ts";
import { asError, isPulsingError, PulsingRuntimeError } from "../../errors.ts";
import { sleep } from "../../world/clock.ts";
import { inRoom } from "../../world/logger.ts";
import type { MakeNetwork, NetworkAccess, NetworkParts } from "../network.ts";
import { createAuthentication } from "../node/authentication.ts";
import type { Readiness } from "../node/http_endpoints.ts";
import { databaseOf, loadStorageTransport } from "../options/storage_links.ts";
import type { SystemOptions } from "../options/system_options.ts";
import { ClusterNetwork } from "./cluster_network.ts";

/** How many digits of a node's id make its host unique. */
const HOST_DIGITS = 12;
/** The pause between two tries to listen. */
const RETRY_MS = 250;

/**
 * Loads the transport. The nodes find each other as with `discovery`.
 *
 * @throws {TypeError} The storage is not PostgreSQL.
 */
export async function storageNetwork(given: SystemOptions): Promise<MakeNetwork> {
  const { passphrase, storage, isVisitor } = given;
  const discovery = databaseOf(storage);
  const makeTransport = await loadStorageTransport();
  const authentication = passphrase === undefined
    ? undefined
    : await createAuthentication(passphrase, given, {});
  return (parts) => {
    const { nodeId, clock, logger } = parts.node;
    const host = `storage-${nodeId.slice(0, HOST_DIGITS)}`;
    const node = { nodeId, clock, logger: inRoom(logger, "link") };
    const transport = makeTransport(discovery.backendOptions ?? {}, node, host);
    const options = { ...given, addr: isVisitor ? undefined : `${host}:1`, seeds: [], discovery };
    return new StorageNetwork({ ...parts, options }, { transport, authentication });
  };
}

/** Owns its transport, which has a connection to the database. */
class StorageNetwork extends ClusterNetwork {
  readonly #transport: AsyncDisposable;
  readonly #joinTimeoutMs: number;
  #readiness: () => Readiness = () => "joining";

  constructor(parts: NetworkParts, access: NetworkAccess & { transport: AsyncDisposable }) {
    super(parts, { ...access, isThroughStorage: true });
    this.#transport = access.transport;
    this.#joinTimeoutMs = parts.options.joinTimeoutMs;
  }

  /** Listening needs the database, so it is left to `join`, which waits for that. */
  override listen(readiness: () => Readiness): Promise<void> {
    this.#readiness = readiness;
    return Promise.resolve();
  }

  override async join(): Promise<void> {
    await this.#listenInTime();
    await super.join();
  }

  override async close(timeoutMs: number): Promise<void> {
    await super.close(timeoutMs);
    await this.#transport[Symbol.asyncDispose]();
  }

  async #listenInTime(): Promise<void> {
    const { node } = this;
    const deadline = node.clock.now() + this.#joinTimeoutMs;
    while (!node.isDraining) {
      try {
        return await outsideCalls(() => super.listen(this.#readiness));
      } catch (error) {
        const retryable = isPulsingError(error) && error.retryable;
        if (!retryable || node.clock.now() >= deadline) {
          const options = { kind: "join-failed", retryable, cause: error } as const;
          throw new PulsingRuntimeError(asError(error).message, options);
        }
      }
      await sleep(node.clock, RETRY_MS);
    }
    throw new PulsingRuntimeError("Cannot join the cluster: the system is shut down", {
      kind: "shutdown",
    });
  }
}
