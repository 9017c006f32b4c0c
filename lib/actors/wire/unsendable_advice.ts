/**
 * The advice in the encoder's error for an object that cannot be sent in a message because its data
 * cannot be read from outside, such as a `Promise` or a `Blob`: what to send instead.
 *
 * @module
 */

/** The advice for a class of the user or of a library. */
export const DECLARE_IT = "declare its class with valueClass()";

/** The advice for classes that users try to send, by the name that the runtimes give them. */
const ADVICE: Readonly<Record<string, string>> = {
  AbortController: "pass its signal with $with({ signal })",
  AbortSignal: "pass it with $with({ signal })",
  ActorPool: "send its $members(), or make the pool where it is used",
  Blob: "send its stream() or the result of its bytes()",
  File: "send its name and its stream()",
  FormData: "send a list of its entries: [...form]",
  Headers: "send a list of its entries: [...headers]",
  Promise: "await it first",
  Request: "send its url, its method, its headers as a list and its body",
  Response: "send its status, its headers as a list and its body",
  SharedArrayBuffer: "send a typed array of it, which is copied",
  TransformStream: "send a ReadableStream, or return one",
  URL: "send its href",
  URLSearchParams: "send it as a text: String(params)",
  WeakMap: "send a Map",
  WeakRef: "send what it refers to",
  WeakSet: "send a Set",
  WritableStream: "send a ReadableStream, or return one",
};

/** What to do with an object that has no properties of its own. */
export function adviceFor(value: object): string {
  const name = Object.prototype.toString.call(value).slice("[object ".length, -1);
  if (name.startsWith("Temporal.")) return "send it as a text: String(value)";
  if (/^(?:String|Number|Boolean|BigInt)$/.test(name)) return "send the result of its valueOf()";
  const advice = Object.hasOwn(ADVICE, name) ? ADVICE[name] : undefined;
  return advice ?? `send the data in it instead, or ${DECLARE_IT}`;
}
