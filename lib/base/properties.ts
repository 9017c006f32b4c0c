/** Reads the properties of a value whose type is not known. */

/** The properties of any value. Each has to be checked before it is used. */
export type Properties = Readonly<Record<PropertyKey, unknown>>;

/**
 * The `Symbol.toStringTag` of a value whose properties must not be read, since that throws: an
 * instance of a class that this thread has not declared (`actors/wire/class_rules.ts`).
 */
export const UNREADABLE = "undeclared";

/**
 * Returns a value as an object whose properties can be read. `null`, `undefined` and a value that
 * is {@link UNREADABLE} have none.
 *
 * Use it for values from outside, such as a thrown one. Where a type exists, use that type, so that
 * the compiler notices a renamed property.
 */
export function propertiesOf(value: unknown): Properties {
  // deno-lint-ignore pulsing/no-hidden-any -- the declared type replaces the `any`
  const properties: Properties = Object(value);
  return properties[Symbol.toStringTag] === UNREADABLE ? {} : properties;
}
