/** Which attributes a set of runs has, and how often it has each value. */
import type { RunSummary } from '../../api/types';
import { sum } from '../format/text';
import { attributeFilter } from './filters';

export interface ValueCount {
  /** The filter for the runs with this value, such as `customer=ada`. */
  filter: string;
  text: string;
  runs: number;
}

export interface AttributeCount {
  name: string;
  /** The most frequent one comes first. */
  values: ValueCount[];
}

/**
 * The attributes that say most about these runs come first: those that more runs have, and then those with fewer values.
 */
export function countAttributes(runs: Pick<RunSummary, 'attributes'>[]): AttributeCount[] {
  const byName = new Map<string, Map<string, ValueCount>>();
  for (const [name, value] of runs.flatMap((run) => Object.entries(run.attributes))) {
    const values = byName.get(name) ?? new Map<string, ValueCount>();
    const filter = attributeFilter(name, value);
    values.set(filter, { filter, text: String(value), runs: (values.get(filter)?.runs ?? 0) + 1 });
    byName.set(name, values);
  }
  const counts = [...byName].map(([name, values]) => ({
    name,
    values: [...values.values()].sort((a, b) => b.runs - a.runs || a.text.localeCompare(b.text)),
  }));
  const runsWith = ({ values }: AttributeCount) => sum(values.map((value) => value.runs));
  return counts.sort(
    (a, b) => runsWith(b) - runsWith(a) || a.values.length - b.values.length || a.name.localeCompare(b.name),
  );
}

/** The attribute that best tells the runs apart: the first one with more than one value, if there is any. */
export function defaultColumns(runs: Pick<RunSummary, 'attributes'>[]): string[] {
  const counts = countAttributes(runs);
  const best = counts.find(({ values }) => values.length > 1) ?? counts[0];
  return best ? [best.name] : [];
}

/**
 * The attributes that say whom a cause hits, with those that the user has chosen first. One that differs in each run, such as an amount,
 * says little, so it is left out if there are others.
 */
export function tellingAttributes(chosen: string[], counts: AttributeCount[]): AttributeCount[] {
  const telling = counts.filter(
    ({ name, values }) => chosen.includes(name) || values.some(({ runs }) => runs > 1),
  );
  return (telling.length ? telling : counts).toSorted(
    (a, b) => Number(chosen.includes(b.name)) - Number(chosen.includes(a.name)),
  );
}
