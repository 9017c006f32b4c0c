/** Compares a secret, such as an API key, with what a client has sent, in constant time. */

/** Takes the same time wherever the texts differ. */
export function isSame(key: string, given: string): boolean {
  let difference = key.length ^ given.length;
  for (let at = 0; at < key.length; at++) difference |= key.charCodeAt(at) ^ given.charCodeAt(at);
  return difference === 0;
}
