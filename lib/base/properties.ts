/** Reads the properties of a value whose type is not known. */

/** The properties of any value. Each has to be checked before it is used. */
export type Properties = Readonly<Record<PropertyKey, unknown>>;

/**
 * Returns a value as an object whose properties can be read. `null` and `undefined` have none.
 *
 * Use it for values from outside, such as a thrown one. Where a type exists, use that type, so that
 * the compiler notices a renamed property.
 */
export function propertiesOf(value: unknown): Properties {
  // deno-lint-ignore pulsing/no-hidden-any -- the return type replaces the `any`
  return Object(value);
}
