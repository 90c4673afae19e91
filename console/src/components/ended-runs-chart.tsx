/** The runs that ended in the last minute, with a bar for each second: completed ones above the line, all others below. */

import type { Answer } from '../api/types';
import { useRead } from '../api/use-read';
import { formatNumber, plural } from '../lib/format/text';
import { Loaded } from './loaded';
import { Section } from './section';
import { now } from './time';

const SECONDS = 60;
const [HEIGHT, LINE] = [64, 50];
const INTERVAL_MS = 2_000;

export function EndedRunsChart() {
  const counts = useRead('/run-counts', { ended_after: `${SECONDS}s ago` }, { everyMs: INTERVAL_MS });
  return (
    <Section title="Completed in the last minute">
      <Loaded reading={counts} what="ended runs">
        {(data) => <Chart counts={data} />}
      </Loaded>
    </Section>
  );
}

function Chart({ counts: { total, by_status, by_second } }: { counts: Answer<'get', '/run-counts'> }) {
  const { count, exact } = by_status.completed ?? { count: 0, exact: total.exact };
  const others = total.count - count;
  const most = Math.max(4, ...by_second.flatMap(({ completed, other }) => [completed, other]));
  const bars = (kind: 'completed' | 'other', height: number) =>
    by_second
      .map((runs) => {
        const age = Math.max(0, Math.floor((now.value - Date.parse(runs.second)) / 1_000));
        return `M${(SECONDS - age) * 4 - 2} ${LINE}v${((runs[kind] * height) / most).toFixed(1)}`;
      })
      .join('');
  return (
    <figure class="chart">
      <svg viewBox={`0 0 ${SECONDS * 4} ${HEIGHT}`} preserveAspectRatio="none" aria-hidden="true">
        <path class="chart-line" d={`M0 ${LINE}h${SECONDS * 4}`} />
        <path class="chart-completed" d={bars('completed', 2 - LINE)} />
        <path class="chart-other" d={bars('other', HEIGHT - LINE)} />
      </svg>
      <figcaption>
        {!exact && 'At least '}
        <strong>{plural(count, 'run')} completed</strong>
        {others > 0 && `, ${formatNumber(others)} failed or cancelled`}
      </figcaption>
    </figure>
  );
}
