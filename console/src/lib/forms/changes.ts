/** How a value in a form differs from an earlier one. */
import { Draft, fieldNames, fromText, isObject, partOf, toText } from './form-fields';

/** Spaces in JSON make no difference, and a field that is left out is the same as `null`. */
function comparable(value: unknown): string {
  return toText((value instanceof Draft ? fromText(value.text) : value) ?? null);
}

export function differs(before: unknown, after: unknown): boolean {
  return before !== after && changedPaths(before, after).length > 0;
}

/** The parts that differ, named as in the errors of the API: `lines.3.units`. The whole value has an empty path. */
export function changedPaths(before: unknown, value: unknown, path = ''): string[] {
  const after = value instanceof Draft ? fromText(value.text) : value;
  const below = (name: string | number) => (path ? `${path}.${name}` : `${name}`);
  if (isObject(before) && isObject(after)) {
    const names = fieldNames({}, { ...after, ...before });
    return names.flatMap((name) => changedPaths(partOf(before, name), partOf(after, name), below(name)));
  }
  if (Array.isArray(before) && Array.isArray(after)) {
    const earlier = earlierItems(before, after);
    const paths = after.flatMap((item, index) => changedPaths(earlier[index], item, below(index)));
    const isWhole = earlier.filter((item) => item !== undefined).length === before.length;
    return isWhole ? paths : [path, ...paths];
  }
  return comparable(before) === comparable(after) ? [] : [path];
}

/** What each item of a list was before, or `undefined` if it is new. The items after a removed or inserted one do not count as changed. */
export function earlierItems(before: unknown[], after: unknown[]): unknown[] {
  const [earlier, later] = [before.map(comparable), after.map(comparable)];
  let next = 0;
  return later.map((item, index) => {
    const following = later[index + 1];
    const isInPlace = item === earlier[next] || following === earlier[next + 1];
    const found = isInPlace ? next : earlier.indexOf(item, next);
    if (found < 0 && following === earlier[next]) return undefined;
    next = Math.max(next, found);
    return before[next++];
  });
}
