/** What errors carry between nodes and threads, beyond what is stored or shown to clients. */

import { isPulsingError, type PulsingActorError } from "../../base/errors.ts";
import { addFields, isKnownField, smallFieldsOf } from "../../base/own_fields.ts";
import type { ErrorRules } from "./codec_hooks.ts";

/** Sends the small fields of an error, and names the call at the end of its stack. */
export const FULL_ERRORS: ErrorRules = {
  write(record, error) {
    const fields = Object.entries(smallFieldsOf(error, (name) => !isKnownField(error, name)));
    return fields.length === 0 ? record : { ...record, fields };
  },
  read(error, record) {
    addFields(error, record);
    if (isPulsingError(error, "actor-error") && error.nodeId !== undefined) nameCall(error);
  },
};

/** A runtime shows the stack of an uncaught error, but not always its fields. */
function nameCall(error: PulsingActorError): void {
  const { stack = "", className, method = "receive", actor, nodeId } = error;
  const call = className === undefined ? method : `${className}.${method}`;
  const line = `\n    in ${call} (actor ${actor} on node ${nodeId})`;
  if (!stack.endsWith(line)) error.stack = stack + line; // it may have come through several nodes
}
