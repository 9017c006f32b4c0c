/**
 * How the names and keys that users choose are stored in PostgreSQL.
 *
 * They are stored as `bytea`. A `text` cannot hold NUL or a lone surrogate, and its order and its
 * characters depend on how the database was made.
 *
 * @module
 */

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** The UTF-8 of a text. A lone surrogate gets three bytes of its own, as in WTF-8. */
export function bytesOfName(name: string): Uint8Array {
  if (name.isWellFormed()) return encoder.encode(name);
  return Uint8Array.from([...name].flatMap((character) => {
    if (character.isWellFormed()) return [...encoder.encode(character)];
    const code = character.charCodeAt(0);
    return [0xed, 0x80 | code >> 6 & 0x3f, 0x80 | code & 0x3f];
  }));
}

/** The reverse of {@link bytesOfName}. */
export function nameOfBytes(bytes: Uint8Array): string {
  let name = "";
  let from = 0;
  for (let at = bytes.indexOf(0xed); at !== -1; at = bytes.indexOf(0xed, at + 1)) {
    const [second = 0, third = 0] = bytes.subarray(at + 1, at + 3);
    if (second < 0xa0) continue;
    name += decoder.decode(bytes.subarray(from, at));
    name += String.fromCharCode(0xd000 | (second & 0x3f) << 6 | third & 0x3f);
    from = at + 3;
  }
  return name + decoder.decode(bytes.subarray(from));
}

/** An identifier for SQL. */
export function quoted(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}
