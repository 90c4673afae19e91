// Converts the objects of the HTTP API, with which the host answers, to those of this package.

/** The conversions of the fields that are times or objects of the API. They are not called for `null`. */
type Conversions<T> = { [Name in keyof T]?: (json: never) => T[Name] };

/**
 * Returns a function that gives the fields of one object their names in camelCase. It does not look into a field without
 * a conversion, so the keys in payloads and attributes stay as they are.
 */
export function reader<T>(conversions: Conversions<T>, renamed: Record<string, keyof T> = {}): (json: object) => T {
  return (json) => {
    const fields = Object.entries(json).map(([key, value]) => {
      const name = renamed[key] ?? (key.replace(/_(.)/g, (_, letter) => letter.toUpperCase()) as keyof T);
      const convert = conversions[name];
      return [name, convert && value !== null ? convert(value as never) : value];
    });
    return Object.fromEntries(fields) as T;
  };
}

export function date(time: string): Date {
  return new Date(time);
}

export function listOf<Json, T>(read: (json: Json) => T): (list: Json[]) => T[] {
  return (list) => list.map((json) => read(json));
}
