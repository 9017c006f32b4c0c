/**
 * Validates what clients send to the gateway, with any library that implements Standard Schema,
 * such as Zod or Valibot.
 *
 * @module
 */

import { badRequest } from "../http/http_error.ts";
import { propertiesOf } from "../base/properties.ts";

/** How many issues a client is told. */
const MAX_ISSUES = 32;

/** The part of Standard Schema that a gateway uses. */
export interface Schema {
  /** The entry point of the standard. */
  readonly "~standard": {
    readonly validate: (value: unknown) => SchemaResult | Promise<SchemaResult>;
  };
}

/** What a {@link Schema} says about a value. */
export interface SchemaResult {
  /** The value to use, if there are no issues. */
  readonly value?: unknown;
  /** What is wrong, and where. */
  readonly issues?:
    | readonly {
      readonly message: string;
      readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
    }[]
    | undefined;
}

/** Whether a value is a {@link Schema}. */
export function isSchema(value: unknown): value is Schema {
  const standard = propertiesOf(value)["~standard"];
  return typeof propertiesOf(standard)["validate"] === "function";
}

/**
 * Returns the output of a schema for a value.
 *
 * @throws {HttpError} 400, with the issues as details.
 */
export async function validate(schema: Schema, input: unknown): Promise<unknown> {
  const { value, issues } = await schema["~standard"].validate(input);
  if (!issues) return value;
  const details = issues.slice(0, MAX_ISSUES).map(({ message, path = [] }) => ({
    message,
    path: Array.from(path, (step) => typeof step === "object" ? step.key : step),
  }));
  throw badRequest(`it does not fit the schema (${details[0]?.message})`, details);
}
