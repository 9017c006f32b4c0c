/** A field that tests add to the record that nodes tell about themselves. */

import { OPTIONAL_FIELDS } from "../../../../lib/actors/link/handshake/node_record.ts";

/** Adds the field `zone`, a text, until it is disposed of. */
export function withZone(): Disposable {
  const fields = OPTIONAL_FIELDS as Record<string, (value: unknown) => boolean>;
  fields.zone = (value) => typeof value === "string";
  return { [Symbol.dispose]: () => void delete fields.zone };
}
