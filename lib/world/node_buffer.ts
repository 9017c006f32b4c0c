/** The `Buffer` class of Node, in runtimes that have it. */

/** The parts of the class that are used here. */
interface BufferClass {
  readonly prototype: Uint8Array;
  /** Makes a `Buffer` over existing memory, without copying. */
  from(memory: ArrayBuffer, byteOffset: number, length: number): Uint8Array;
}

/**
 * `Buffer` is read from the globals, because browsers lack the module. Deno loads it on first use.
 */
const globals = globalThis as { readonly Buffer?: BufferClass };

let NodeBuffer: BufferClass | undefined;

/**
 * Whether an array is a `Buffer`.
 *
 * Built-in arrays do not load the class. On Deno, loading it can run the pending microtasks, which
 * would then find an encoder in the middle of a value.
 */
export function isNodeBuffer(bytes: object): boolean {
  const prototype = Object.getPrototypeOf(bytes);
  if (!(prototype instanceof Uint8Array)) return false;
  NodeBuffer ??= globals.Buffer;
  return prototype === NodeBuffer?.prototype;
}

/** Makes a `Buffer` of the same memory; without the class, the array stays as it is. */
export function toNodeBuffer(bytes: Uint8Array): Uint8Array {
  NodeBuffer ??= globals.Buffer;
  if (NodeBuffer === undefined) return bytes;
  // A message never contains shared memory.
  return NodeBuffer.from(bytes.buffer as ArrayBuffer, bytes.byteOffset, bytes.length);
}
