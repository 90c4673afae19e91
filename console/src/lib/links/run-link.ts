/** Addresses within the page of a run. */
import { href, pathWith } from './base-path';

export interface RunPlace {
  id: string;
  /** Only for an earlier generation. */
  generation?: number | undefined;
  /** The entry of the operation whose panel is open. */
  step?: number | undefined;
}

export function placeHref(place: RunPlace): string {
  return href(pathWith('/runs/{id}', place));
}

export function placeFrom(id: string, { generation, step }: Record<string, string | undefined>): RunPlace {
  const numberIn = (text = '') => (/^\d{1,9}$/.test(text) ? Number(text) : undefined);
  return { id, generation: numberIn(generation), step: numberIn(step) };
}
