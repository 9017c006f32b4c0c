import { websocket } from "../../../transports/websocket.ts";
import { socketContract } from "./socket_contract.ts";

socketContract("websocket", websocket);
