/** Whom a cause of errors hits: the most frequent values of the attributes of its runs. */
import { useEffect } from 'preact/hooks';
import { readRuns } from '../api/run-pages';
import { useRead } from '../api/use-read';
import { formatNumber, plural, sum } from '../lib/format/text';
import { countAttributes, tellingAttributes, type ValueCount } from '../lib/lists/attribute-counts';
import { runsHref } from '../lib/lists/filters';
import { chosenAttributes } from './column-choice';

const RUNS_MAX = 500;
const PAGES_MAX = 5;
const ATTRIBUTES_SHOWN = 2;
const VALUES_SHOWN = 3;
/** Other runs may take the place of those that leave, while their number stays the same. */
const INTERVAL_MS = 30_000;

export function Affected({ cause, count }: { cause: string; count: number }) {
  const query = { cause, fields: 'id,attributes', page_size: RUNS_MAX };
  const load = () => readRuns(query, (pages) => pages < PAGES_MAX);
  const { data, refresh } = useRead('/runs', query, { everyMs: INTERVAL_MS }, load);
  useEffect(refresh, [count]);
  const runs = data?.runs ?? [];
  const attributes = tellingAttributes(chosenAttributes(), countAttributes(runs)).slice(0, ATTRIBUTES_SHOWN);
  if (!attributes.length) return null;
  // Runs without the attribute count as well, so that the numbers add up.
  const othersText = (values: ValueCount[]) => {
    const others = runs.length - sum(values.slice(0, VALUES_SHOWN).map((value) => value.runs));
    return others > 0 && ` and ${plural(others, 'other run')}`;
  };
  return (
    <p class="affected">
      {attributes.map(({ name, values }) => (
        <span key={name}>
          {name}:{' '}
          {values.slice(0, VALUES_SHOWN).map(({ filter, text, runs }, index) => (
            <span key={filter}>
              {index > 0 && ', '}
              <a href={runsHref({ cause, attribute: filter })}>{text}</a>&nbsp;({formatNumber(runs)})
            </span>
          ))}
          {othersText(values)}{' '}
        </span>
      ))}
      {data?.next_page_token && runs.length < count && (
        <span>among the newest {plural(runs.length, 'run')}</span>
      )}
    </p>
  );
}
