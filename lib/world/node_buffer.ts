/** The `Buffer` class of Node, in runtimes that have it. */

/** What is used of the class. */
interface BufferClass {
  readonly prototype: Uint8Array;
  /** Makes a `Buffer` of memory, which is not copied. */
  from(memory: ArrayBuffer, byteOffset: number, length: number): Uint8Array;
}

/** Not imported, because browsers do not have the module. Deno loads it when it is first read. */
const globals = globalThis as { readonly Buffer?: BufferClass };

let NodeBuffer: BufferClass | undefined;

/** Whether an array is a `Buffer`. */
export function isNodeBuffer(bytes: object): boolean {
  NodeBuffer ??= globals.Buffer;
  return NodeBuffer !== undefined && Object.getPrototypeOf(bytes) === NodeBuffer.prototype;
}

/** Makes a `Buffer` of the same memory; without the class, the array stays as it is. */
export function toNodeBuffer(bytes: Uint8Array): Uint8Array {
  NodeBuffer ??= globals.Buffer;
  if (NodeBuffer === undefined) return bytes;
  // No message has shared memory.
  return NodeBuffer.from(bytes.buffer as ArrayBuffer, bytes.byteOffset, bytes.length);
}
