/**
 * Parses the JSON that a plain HTTP client sends, and refuses what would not arrive as it was sent.
 *
 * @module
 */

import { isRounded } from "../../base/platform/is_rounded.ts";
import type { BodyShare } from "../../http/body_budget.ts";
import { badRequest } from "../../http/http_error.ts";
import { parseJson } from "../../http/request_body.ts";
import { checkShape, type ShapeLimits } from "../../http/shape_check.ts";

/** Digits that may be a long integer. A reviver is slow, so it runs only on a text with these. */
const LONG_INTEGER = /(?<![\d."])\d{16}/;

/** @throws {HttpError} As `parseJson` does. 400: it has an integer that would be rounded. */
export function parseInput(json: string, limits: ShapeLimits, held?: BodyShare): unknown {
  const value = checkShape(parseJson(json, limits, held));
  if (LONG_INTEGER.test(json)) checkIntegers(json);
  return value;
}

/** A reviver sees a number before the objects around it, so the place is found inside out. */
function checkIntegers(json: string): void {
  const steps: string[] = [];
  let holder: unknown;
  JSON.parse(json, function (this: unknown, key, value: unknown, context?: { source?: string }) {
    const source = context?.source ?? "";
    const isOnPath = holder ? value === holder : /^-?\d{16,}$/.test(source) && isRounded(source);
    if (!isOnPath) return value;
    steps.unshift(Array.isArray(this) ? `[${key}]` : `.${key}`);
    holder = this;
    return value;
  });
  if (holder === undefined) return;
  const place = steps.slice(1).join(""); // the first is the empty key of the whole value
  throw badRequest(`JavaScript would round the integer at value${place}, send it as a string`);
}
