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
