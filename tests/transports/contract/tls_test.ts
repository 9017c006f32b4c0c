import { formatHostPort, parseHostPort } from "../../../lib/base/address.ts";
import { tcp } from "../../../transports/tcp.ts";
import { websocket } from "../../../transports/websocket.ts";
import { makeCredentials, withCredentials } from "./secured_transport.ts";
import { transportContract } from "./transport_contract.ts";

const credentials = await makeCredentials();

transportContract("tcp over TLS", () => withCredentials(tcp(), credentials));
transportContract("websocket over TLS", () => withCredentials(websocket(), credentials));
transportContract("TLS inside a websocket", () => {
  const secured = withCredentials(websocket(), credentials);
  const urlOf = (address: string) => `ws://${formatHostPort(parseHostPort(address))}`;
  return {
    ...secured,
    dial: async (address, options) => await secured.dial(urlOf(address), options),
  };
});
