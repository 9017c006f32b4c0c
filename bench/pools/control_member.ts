/** A thread or a process of the control. With one short line under way, each read is a whole line. */

import { type AddressInfo, createServer } from "node:net";
import process from "node:process";
import { parentPort } from "node:worker_threads";
import { compute } from "./item.ts";

if (parentPort !== null) {
  parentPort.on("message", (item) => parentPort?.postMessage(compute(item)));
} else {
  const server = createServer({ noDelay: true }, (socket) => {
    socket.on("data", (line) => socket.write(`${compute(JSON.parse(`${line}`))}\n`));
  });
  server.listen(0, "127.0.0.1", () => {
    process.send?.((server.address() as AddressInfo).port); // it listens on TCP
  });
  process.on("disconnect", () => process.exit());
}
