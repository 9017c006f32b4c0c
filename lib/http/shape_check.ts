/**
 * Refuses a value from an HTTP client that is small on the wire but costly for any code that walks
 * it, such as a deeply nested one. The gateway and the dashboard check what they get with it.
 *
 * @module
 */

import { badRequest } from "./http_error.ts";

const MAX_DEPTH = 64;

/**
 * Checks that a value of a client is a tree of modest depth and size.
 *
 * An object may occur more than once, but counts each time: 50 lists that each hold the next one
 * twice would keep a schema or `JSON.stringify` busy for years.
 *
 * @param bytes The size of the value on the wire.
 * @throws {HttpError} 400.
 */
export function checkShape<T>(value: T, bytes: number = Infinity): T {
  let room = 65_536 + 16 * bytes;
  const visit = (part: unknown, depth: number): void => {
    if (depth > MAX_DEPTH) throw badRequest(`it has a cycle or more than ${MAX_DEPTH} levels`);
    room -= sizeOf(part);
    if (room < 0) throw badRequest("it repeats the same objects too often");
    if (typeof part !== "object" || part === null) return;
    for (const child of childrenOf(part)) visit(child, depth + 1);
  };
  visit(value, 0);
  return value;
}

function sizeOf(value: unknown): number {
  if (typeof value === "string") return 1 + value.length;
  if (typeof value === "bigint") return value.toString(16).length;
  return ArrayBuffer.isView(value) || value instanceof ArrayBuffer ? 1 + value.byteLength : 1;
}

function childrenOf(value: object): Iterable<unknown> {
  if (Array.isArray(value) || value instanceof Map || value instanceof Set) return value;
  if (ArrayBuffer.isView(value) || value instanceof ReadableStream) return [];
  // `JSON.parse` allows this key. It cannot travel to another node, and `Object.assign` obeys it.
  if (Object.hasOwn(value, "__proto__")) throw badRequest('it has a key "__proto__"');
  return [...Object.keys(value), ...Object.values(value)];
}
