/** The control: each thread or process has one item at a time, as one message or one line of JSON. */

import { once } from "node:events";
import { connect } from "node:net";
import { Worker } from "node:worker_threads";
import { Peer } from "../processes.ts";
import { obey } from "../workflows/commands.ts";
import type { Item } from "./item.ts";
import { type MapItems, mapWithCallers, workload } from "./workload.ts";

type Call = (item: Item) => Promise<number>;

let map: MapItems;

await obey({
  ...workload((items, onResult) => map(items, onResult)),
  async open(size: number, distance: "threads" | "processes") {
    const start = distance === "threads" ? startThread : startProcess;
    map = mapWithCallers(await Promise.all(Array.from({ length: size }, start)));
  },
});

async function startThread(): Promise<Call> {
  const worker = new Worker(new URL("control_member.ts", import.meta.url));
  await once(worker, "online");
  let answer: (result: number) => void;
  worker.on("message", (result) => answer(result));
  return (item) =>
    new Promise((resolve) => {
      answer = resolve;
      worker.postMessage(item);
    });
}

async function startProcess(): Promise<Call> {
  const { ready: port } = await Peer.start<number>("pools/control_member.ts", []);
  const socket = connect({ host: "127.0.0.1", port, noDelay: true });
  let answer: (result: number) => void;
  socket.on("data", (line) => answer(JSON.parse(`${line}`)));
  return (item) =>
    new Promise((resolve) => {
      answer = resolve;
      socket.write(`${JSON.stringify(item)}\n`);
    });
}
