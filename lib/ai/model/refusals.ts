/**
 * Recognizes the errors with which a model's server refuses a history: it is too long for the
 * model, or its roles do not alternate. No status or code tells these from other errors, so their
 * texts have to.
 *
 * @module
 */

import { isText } from "../../base/options.ts";
import { propertiesOf } from "../../base/properties.ts";
import { causeChain } from "../../services/workflow/journal/error_fields.ts";

/** Why a server has refused a history. */
export type Refusal = "too-long" | "roles";

const REFUSALS: readonly (readonly [RegExp, Refusal])[] = [
  [/exceeds the available context size/, "too-long"],
  [/maximum context length is/, "too-long"],
  [/prompt is too long/, "too-long"],
  [/roles must alternate/, "roles"],
];

/**
 * Returns why a server has refused the history of a request, if that is what an error says.
 *
 * @param error What a model has thrown, the `error` of a part of its stream, or the stored copy of
 * either. A middleware may have wrapped it.
 */
export function refusalOf(error: unknown): Refusal | undefined {
  const texts = [error, ...causeChain(error).slice(1)].flatMap(textsOf);
  return REFUSALS.find(([pattern]) => texts.some((text) => pattern.test(text)))?.[1];
}

function textsOf(error: unknown): string[] {
  const { message, responseBody, error: inner } = propertiesOf(error);
  return [error, message, responseBody, propertiesOf(inner)["message"]].filter(isText);
}
