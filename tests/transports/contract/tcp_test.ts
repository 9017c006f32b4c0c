import { tcp } from "../../../transports/tcp.ts";
import { socketContract } from "./socket_contract.ts";

socketContract("tcp", tcp);
