/**
 * How to send large buffers without copying them, and how to send objects as buffers.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- an example shows its output

import * as pul from "@pulsing/core";

/** Is sent as a description of its buffer, and not number by number. */
class Matrix {
  readonly shape: readonly number[];
  readonly data: Float32Array;
  constructor(shape: readonly number[], data: Float32Array) {
    this.shape = shape;
    this.data = data;
  }
  [pul.zerocopy]() {
    const { shape, data } = this;
    return new pul.ZeroCopyDescriptor({ buffers: [data], dtype: "float32", shape, checksum: true });
  }
}

const Lab = pul.remote(
  class Lab {
    size(frame: { id: number; pixels: Uint8Array }) {
      return `frame ${frame.id}: ${frame.pixels.length} bytes`;
    }
    describe({ dtype, shape, buffers }: pul.ZeroCopyDescriptor) {
      return `${dtype} [${shape}] in ${buffers.length} buffer of ${buffers[0]?.byteLength} bytes`;
    }
    noise(length: number) {
      const bytes = new Uint8Array(length).fill(42);
      return pul.transfer(bytes, [bytes.buffer]); // this node does not need the buffer any more
    }
  },
);

const logger = pul.silentLogger;
await using one = await pul.actorSystem({ addr: "127.0.0.1:0", logger });
await using two = await pul.actorSystem({ addr: "127.0.0.1:0", seeds: [`${one.addr}`], logger });
await Lab.spawn({ system: one, name: "lab" });
const lab = await Lab.resolve("lab", { system: two });

const pixels = new Uint8Array(1_000_000);
console.log("copied:", await lab.size({ id: 1, pixels }), "and kept", pixels.length);
console.log("given:", await lab.size(pul.transfer({ id: 2, pixels }, [pixels.buffer])));
console.log("left:", pixels.length);

const matrix = new Matrix([300, 400], new Float32Array(120_000));
console.log("matrix:", await lab.describe(matrix as never)); // the actor gets the descriptor
console.log("noise:", (await lab.noise(500_000)).at(-1));

const core = (await two.resolve("system/core", { nodeId: two.nodeId })).asType(pul.SystemActor);
const { bytesCopied, bytesChunked } = await core.metrics();
const inMb = (bytes: number) => (bytes / 1e6).toFixed(1);
console.log("copied", inMb(bytesCopied), "MB of", inMb(bytesChunked), "MB that went in chunks");
