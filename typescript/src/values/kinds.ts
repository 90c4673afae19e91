// Tells the kinds of objects apart, also if they come from another realm, as they do under Jest.

export type Fields = Record<string, unknown>;

/** An object literal, or an object without a prototype. */
export function isPlainObject(value: unknown): value is Fields {
  if (typeof value !== "object" || value === null) return false;
  const prototype = Object.getPrototypeOf(value);
  if (prototype === Object.prototype || prototype === null) return true;
  return Object.getPrototypeOf(prototype) === null && prototype.constructor?.name === "Object";
}

/** `Array.prototype` is an array itself, and the prototype of a subclass is not. */
export function isPlainArray(value: unknown): value is unknown[] {
  return Array.isArray(value) && Array.isArray(Object.getPrototypeOf(value));
}

export function hasToJson(value: object): value is { toJSON(): unknown } {
  return typeof (value as Fields).toJSON === "function";
}

/** Returns a field without looking at the prototype, which has `constructor` and `__proto__`. */
export function ownField(holder: unknown, key: string | number): unknown {
  const isOwn = typeof holder === "object" && holder !== null && Object.hasOwn(holder, key);
  return isOwn ? (holder as Fields)[key] : undefined;
}

/** Describes a value without its content, which a codec may have to hide. */
export function kindOf(value: unknown): string {
  if (value === null || value === undefined) return String(value);
  if (typeof value !== "object") return `a ${typeof value}`;
  if (isPlainArray(value)) return "an array";
  if (isPlainObject(value)) return "a plain object";
  return `an instance of ${Object.getPrototypeOf(value)?.constructor?.name || "a class"}`;
}
