/**
 * The ids of steps and children that have a `key`, such as `"charge#=ann"`.
 *
 * An id is stored, so its form is fixed. Its last `#` ends the name, as in the ids with a count.
 *
 * @module
 */

/** The characters of a key that its id spells as in a URL. */
const ESCAPED = /[#%\p{Cc}]/gu;

/** Returns the id of the step or child of a name and a key. */
export function keyedId(name: string, key: string): string {
  return `${name}#=${key.replace(ESCAPED, encodeURIComponent)}`;
}

/** Returns the key in an id, as it is spelled there; `undefined` if the id has a count instead. */
export function keyOf(step: string): string | undefined {
  const mark = step.indexOf("=", step.lastIndexOf("#"));
  return mark < 0 ? undefined : step.slice(mark + 1);
}

/** Spells the key in an id with visible ASCII characters only, since a `stepId` goes into headers. */
export function withAsciiKey(step: string): string {
  const key = keyOf(step);
  if (key === undefined) return step;
  return step.slice(0, step.length - key.length) + key.replace(/[^!-~]+/g, encodeURIComponent);
}
