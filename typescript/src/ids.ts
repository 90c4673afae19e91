// The IDs of runs and requests, and the names of keys. An integer stands for its digits.

export type Id = string | number | bigint;

/** Returns the text of an ID. A larger number may have been rounded, so that two IDs would become one. */
export function idOf(what: string, id: Id): string {
  if (typeof id === "bigint" || Number.isSafeInteger(id)) return String(id);
  if (typeof id !== "string") {
    const found = id === null || typeof id === "number" ? id : typeof id;
    throw new TypeError(`${what} has to be a string, a bigint or an integer below 2^53, and is ${found}`);
  }
  if (!id.isWellFormed()) throw new TypeError(`${what} has half of a character: ${JSON.stringify(id)}`);
  return id;
}

/** Plain JavaScript may pass `null` for a missing ID, such as the result of `headers.get`. */
export function optionalIdOf(what: string, id: Id | undefined): string | undefined {
  return id === undefined || id === null ? undefined : idOf(what, id);
}

export function keyNameOf(name: Id | undefined): string | undefined {
  if (name === "") throw new TypeError("keyName is empty; name what the key stands for, such as the number of a bill");
  return name === undefined ? undefined : idOf("keyName", name);
}
