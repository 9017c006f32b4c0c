/**
 * Writes results and errors as JSON for the gateway's plain HTTP clients, such as `curl`, which do
 * not use the client library.
 *
 * @module
 */

import { checkPlain } from "../../client/protocol/values.ts";
import { isCollectionIterator } from "../../base/platform/is_collection_iterator.ts";
import { PulsingRuntimeError } from "../../base/errors.ts";
import type { HttpError } from "../../http/http_error.ts";
import { clientJsonOf } from "../../base/own_fields.ts";

/**
 * Writes a value as one line of JSON.
 *
 * Where JSON has no form, `undefined` is `null`, a bigint a string, bytes are base64, a map is a
 * list of pairs, and sets and other typed arrays are lists. An error has only its known fields.
 *
 * @throws {PulsingRuntimeError} Kind `"not-encodable"`.
 */
export function toJson(value: unknown): string {
  return stringify(value, replaceHidingFields);
}

/** Like {@link toJson}, for `exposeErrors`. An error has all its fields. */
export function toExposedJson(value: unknown): string {
  return stringify(value, replace);
}

function stringify(value: unknown, replacer: typeof replace): string {
  try {
    // A replacer makes `JSON.stringify` several times slower (`bench/gateway_bench.ts`).
    return (isSimple(value, 4) ? JSON.stringify(value) : JSON.stringify(value, replacer)) ?? "null";
  } catch (cause) {
    throw new PulsingRuntimeError(`Cannot write the result as JSON: ${cause}`, {
      kind: "not-encodable",
      cause,
    });
  }
}

/** Writes `{ error }`. Details that have no JSON form are left out. */
export function errorJson({ body, isExposed }: HttpError): string {
  const write = isExposed ? toExposedJson : toJson;
  try {
    return write({ error: body });
  } catch {
    return write({ error: { ...body, details: undefined } });
  }
}

/** Whether a value has only JSON's own types, within a number of levels. */
function isSimple(value: unknown, levels: number): boolean {
  if (typeof value !== "object" || value === null) return typeof value !== "bigint";
  const isPlain = Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype;
  return isPlain && levels > 0 && Object.values(value).every((part) => isSimple(part, levels - 1));
}

function replaceHidingFields(this: Record<string, unknown>, key: string, json: unknown): unknown {
  const value = this[key]; // before its `toJSON`
  return value instanceof Error ? clientJsonOf(value) : replace.call(this, key, json);
}

function replace(this: Record<string, unknown>, key: string, json: unknown): unknown {
  const value = this[key]; // before its `toJSON`
  if (typeof json === "bigint") return `${json}`;
  if (typeof value !== "object" || value === null) return json;
  if (Object.getPrototypeOf(value) === Object.prototype) return json;
  checkPlain(value);
  if (value instanceof Uint8Array) return toBase64(value);
  if (value instanceof ArrayBuffer) return toBase64(new Uint8Array(value));
  if (value instanceof DataView) {
    return toBase64(new Uint8Array(value.buffer, value.byteOffset, value.byteLength));
  }
  const isList = value instanceof Map || value instanceof Set || ArrayBuffer.isView(value) ||
    isCollectionIterator(value);
  return isList ? [...value as Iterable<unknown>] : json; // all of these can be iterated
}

function toBase64(bytes: Uint8Array): string {
  let text = "";
  for (let at = 0; at < bytes.length; at += 8_192) {
    text += Reflect.apply(String.fromCharCode, undefined, bytes.subarray(at, at + 8_192));
  }
  return btoa(text);
}
