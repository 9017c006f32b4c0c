/**
 * A peer in a process of its own that sends one thing as fast as it can, until it is ended.
 *
 * Arguments: the node's address, the id of an actor with a method `echo`, and what to send.
 */

// deno-lint-ignore-file no-console -- the test waits for what is printed

import { connect } from "node:net";
import process from "node:process";
import { parseHostPort } from "../../../lib/base/address.ts";
import { randomId, systemRandom } from "../../../lib/base/platform/random.ts";
import { encodeIntroduction } from "../../../lib/actors/link/handshake/handshake_messages.ts";
import { VERSION } from "../../../lib/base/version.ts";
import { FrameKind, MAGIC } from "../../../lib/actors/wire/frame.ts";
import { askOf, EMPTY, tellOf } from "../hostile/arena.ts";
import { rawFrame } from "../hostile/raw_peer.ts";

/** Bytes of one write. */
const WRITE_BYTES = 65_536;

const [address = "", actorId = "", what = ""] = process.argv.slice(2);
let lastId = -1;
const FRAMES: Readonly<Record<string, () => Uint8Array>> = {
  asks: () => askOf(lastId += 2, actorId, "echo", ["hello"]),
  tells: () => tellOf(actorId, "echo", ["hello"]),
  "large asks": () => askOf(lastId += 2, actorId, "echo", ["x".repeat(50_000)]),
  pings: () => rawFrame(FrameKind.ping, EMPTY),
  "refused asks": () => askOf(lastId += 2, "nobody", "echo"),
};
const frame = FRAMES[what] ?? (() => EMPTY);

function block(): Uint8Array {
  const frames: Uint8Array[] = [];
  for (let length = 0; length < WRITE_BYTES;) {
    const one = frame();
    frames.push(one);
    length += one.length;
  }
  const whole = new Uint8Array(frames.reduce((sum, { length }) => sum + length, 0));
  let offset = 0;
  for (const one of frames) {
    whole.set(one, offset);
    offset += one.length;
  }
  return whole;
}

const socket = connect(parseHostPort(address));
socket.on("error", () => process.exit(0));
socket.on("close", () => process.exit(0));
socket.resume();
const hello = encodeIntroduction({
  release: VERSION,
  cluster: "leak",
  nodeId: randomId(systemRandom),
  incarnation: 0,
  addr: "",
  window: { items: 1, bytes: 1 },
  isOnlyLink: false,
});
socket.write(Uint8Array.of(...MAGIC, ...rawFrame(FrameKind.hello, hello)));
console.log("ready");
// Blocks made before: ids of calls are used again when their answers are long there.
const blocks = Array.from({ length: what === "large asks" ? 500 : 10 }, block);
for (let n = 0;; n++) {
  if (socket.write(blocks[n % blocks.length]!)) continue;
  await new Promise<void>((resolve) => socket.once("drain", () => resolve()));
}
