/** Which network a system gets. */

import type { Transport } from "../../contracts/transport.ts";
import type { MakeNetwork } from "../network.ts";
import type { SystemOptions } from "../options/system_options.ts";
import { LoneNetwork } from "./lone_network.ts";
import { networkCode } from "./network_code.ts";

/** Loads the code that the options need, and derives the keys of their passphrase. */
export async function chooseNetwork(
  options: SystemOptions,
  transport: Transport,
): Promise<MakeNetwork> {
  const { addr, passphrase } = options;
  const authentication = passphrase === undefined
    ? undefined
    : await (await networkCode.load()).createAuthentication(passphrase, options, transport);
  const access = { transport, authentication };
  if (addr === undefined) return (parts) => new LoneNetwork(parts, access);
  const { ClusterNetwork } = await networkCode.load();
  return (parts) => new ClusterNetwork(parts, access);
}
