/**
 * Encodes what a gateway sends to the client library: results, the items of streams, and failures.
 * An instance of a declared class is sent as its plain form.
 *
 * @module
 */

import { WITHOUT_CLASSES } from "../../actors/wire/class_rules.ts";
import { FULL_ERRORS } from "../../actors/wire/full_errors.ts";
import { withoutOrigin } from "../../base/own_fields.ts";
import { encodingWith } from "../../client/protocol/values.ts";
import type { HttpError } from "../../http/http_error.ts";

/** The encoders of one gateway. They throw the kind `"not-encodable"`. */
export class AnswerEncoder {
  /** Encodes what an actor has returned. Its errors name no methods and no node. */
  readonly encode: (value: unknown) => Uint8Array;
  /** For `exposeErrors`: errors keep all that another node would get. */
  readonly encodeExposed: (value: unknown) => Uint8Array;

  constructor() {
    const classes = WITHOUT_CLASSES;
    this.encode = encodingWith({ classes, errors: { write: withoutOrigin } });
    this.encodeExposed = encodingWith({ classes, errors: FULL_ERRORS });
  }

  /** Encodes the body of a `failure`. Details that cannot be encoded are left out. */
  encodeFailure(error: HttpError): Uint8Array {
    const { status, body, retryable, isUndecided, isExposed } = error;
    const write = isExposed ? this.encodeExposed : this.encode;
    const failure = { status, ...body, retryable, ...(isUndecided && { isUndecided }) };
    try {
      return write(failure);
    } catch {
      return write({ ...failure, details: undefined });
    }
  }
}
