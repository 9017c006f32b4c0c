import { tcp } from "../../../transports/tcp.ts";
import { websocket } from "../../../transports/websocket.ts";
import { makeCredentials, websocketByUrl, withCredentials } from "./secured_transport.ts";
import { socketContract } from "./socket_contract.ts";

const credentials = await makeCredentials();

socketContract("tcp over TLS", () => withCredentials(tcp(), credentials));
socketContract("websocket over TLS", () => withCredentials(websocket(), credentials));
socketContract("TLS inside a websocket", () => withCredentials(websocketByUrl(), credentials));
