/**
 * Checks of the cluster name, the passphrases and the transport.
 *
 * @module
 */

import { isTransportName, TRANSPORT_NAMES } from "./named_transports.ts";

/** The name is part of every handshake. */
const LONGEST_CLUSTER_NAME = 256;

/** @throws {TypeError} The name is no text, empty or too long. */
export function checkCluster(cluster: unknown): void {
  if (typeof cluster === "string" && cluster !== "" && cluster.length <= LONGEST_CLUSTER_NAME) {
    return;
  }
  throw new TypeError(
    `Cannot set option "cluster": expected a text of 1 to ${LONGEST_CLUSTER_NAME} characters`,
  );
}

/**
 * Checks both passphrases. The error messages do not contain them.
 *
 * @throws {TypeError} One is no text, or only the second one is set.
 */
export function checkPassphrases(passphrase: unknown, accepted: unknown): void {
  if (typeof passphrase !== "string") {
    throw new TypeError('Cannot set option "passphrase": expected a text');
  }
  if (typeof accepted !== "string") {
    throw new TypeError('Cannot set option "acceptedPassphrase": expected a text');
  }
  if (accepted !== "" && passphrase === "") {
    throw new TypeError(
      'Cannot set option "acceptedPassphrase": set "passphrase" as well, which this node proves',
    );
  }
}

/** @throws {TypeError} It is a text, but not the name of a transport. */
export function checkTransport(transport: unknown): void {
  if (typeof transport !== "string" || isTransportName(transport)) return;
  const known = TRANSPORT_NAMES.map((name) => `"${name}"`).join(", ");
  throw new TypeError(
    `Cannot set option "transport" to "${transport}": expected ${known} or a transport`,
  );
}
