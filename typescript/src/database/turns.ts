// Lets transactions take turns where they would share a connection, or block each other's thread.

const lastTurns = new WeakMap<object, Promise<unknown>>();

export function inTurn<T>(resource: object, work: () => Promise<T>): Promise<T> {
  const result = Promise.resolve(lastTurns.get(resource)).then(work, work);
  lastTurns.set(resource, result);
  return result;
}
