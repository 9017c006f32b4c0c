/** The form in which the inputs and outputs of tools are stored. */

/**
 * Makes a value storable. Tools return rows of ORMs and other instances, which the SDK sends as
 * JSON, so these become what JSON would show. Dates and bytes stay as they are.
 */
export function plainData(value: unknown): unknown {
  if (typeof value === "function" || typeof value === "symbol") return undefined;
  if (typeof value !== "object" || value === null) return value;
  if (value instanceof Date || ArrayBuffer.isView(value)) return value;
  if (Array.isArray(value)) return value.map(plainData);
  const shown = "toJSON" in value && typeof value.toJSON === "function" ? value.toJSON() : value;
  if (shown !== value) return plainData(shown);
  return Object.fromEntries(Object.entries(value).map(([name, one]) => [name, plainData(one)]));
}

/** Whether a value equals a result of {@link plainData}. An instance never equals its plain form. */
export function isSameData(plain: unknown, value: unknown): boolean {
  if (Object(plain) !== plain || Object(value) !== value) return Object.is(plain, value);
  const areBytes = plain instanceof Uint8Array && value instanceof Uint8Array; // also a `Buffer`
  if (!areBytes && Object.getPrototypeOf(plain) !== Object.getPrototypeOf(value)) return false;
  if (plain instanceof Date) return Object.is(Number(plain), Number(value));
  const fields = Object.entries(Object(plain));
  const other = Object(value);
  return fields.length === Object.keys(other).length &&
    fields.every(([name, one]) => Object.hasOwn(other, name) && isSameData(one, other[name]));
}
