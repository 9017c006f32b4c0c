/** The error that the decoder of messages throws for bytes that are not a valid value. */

import { PulsingRuntimeError } from "../../base/errors.ts";

/** Makes the error; `why` completes the sentence "Cannot decode the message: …". */
export function malformed(why: string, cause?: unknown): PulsingRuntimeError {
  return new PulsingRuntimeError(`Cannot decode the message: ${why}`, {
    kind: "not-decodable",
    ...(cause === undefined ? {} : { cause }),
  });
}
