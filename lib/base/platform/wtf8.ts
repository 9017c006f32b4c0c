/**
 * WTF-8: UTF-8 in which half of a surrogate pair has three bytes of its own. It keeps a text that
 * was cut inside an emoji, where UTF-8 would have U+FFFD. Well-formed text is plain UTF-8.
 *
 * @module
 */

const encoder = /* @__PURE__ */ new TextEncoder();
/** Keeps a leading U+FEFF: it is part of the text, not a byte order mark. */
const decoder = /* @__PURE__ */ new TextDecoder("utf-8", { ignoreBOM: true });

/** The bytes of any text. */
export function encodeWtf8(text: string): Uint8Array {
  const bytes = encoder.encode(text);
  if (!text.isWellFormed()) restoreHalves(text, bytes);
  return bytes;
}

/** Turns the UTF-8 of a text into its WTF-8, which has the same length. */
export function restoreHalves(text: string, bytes: Uint8Array): void {
  let at = 0;
  for (const character of text) {
    const code = character.charCodeAt(0);
    if (!character.isWellFormed()) {
      bytes.set([0xed, 0x80 | code >> 6 & 0x3f, 0x80 | code & 0x3f], at);
    }
    at += code < 0x80 ? 1 : code < 0x800 ? 2 : 2 + character.length;
  }
}

/** The reverse of {@link encodeWtf8}. Other invalid bytes become U+FFFD. */
export function decodeWtf8(bytes: Uint8Array): string {
  const text = decoder.decode(bytes);
  if (!text.includes("\ufffd")) return text;
  const parts: string[] = [];
  let from = 0;
  for (let at = 0; at + 2 < bytes.length; at++) {
    const second = bytes[at + 1] as number; // both are in range
    const third = bytes[at + 2] as number;
    if (bytes[at] !== 0xed || second >> 5 !== 5 || third >> 6 !== 2) continue;
    const half = String.fromCharCode(0xd000 | (second & 0x3f) << 6 | third & 0x3f);
    parts.push(decoder.decode(bytes.subarray(from, at)), half);
    from = at + 3;
  }
  return parts.join("") + decoder.decode(bytes.subarray(from));
}
