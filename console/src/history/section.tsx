/** The runs that have ended in the last hour or day, by workflow and outcome. The address of the page has the period and the workflow. */
import { useState } from 'preact/hooks';
import { useLocation } from 'preact-iso/router';
import type { RunHistory } from '../api/types';
import { useRead } from '../api/use-read';
import { Button } from '../components/button';
import { Checkbox } from '../components/fields';
import { Loaded } from '../components/loaded';
import { Section } from '../components/section';
import { intervalsOf, type Period, spanText, wholeSpan } from '../lib/cluster/history';
import { href, pathWith } from '../lib/links/base-path';
import { Bars } from './bars';
import { IntervalTable, Legend, WorkflowTable } from './totals';
import '../style/history.css';

const PERIODS: Period[] = ['hour', 'day'];
const INTERVAL_MS = 5_000;

interface Choice {
  period: Period;
  workflow: string | undefined;
}

export function RunHistorySection() {
  const { query, route } = useLocation();
  const choice: Choice = {
    period: query.last === 'day' ? 'day' : 'hour',
    workflow: query.workflow || undefined,
  };
  const choose = (changes: Partial<Choice>) => {
    const { period, workflow } = { ...choice, ...changes };
    route(href(pathWith('/', { last: period === 'day' && period, workflow })), true);
  };
  const [isTable, setIsTable] = useState(false);
  const history = useRead('/run-history', { last: choice.period }, { everyMs: INTERVAL_MS });
  const counted = history.data?.counts.map(({ workflow }) => workflow) ?? [];
  const workflows = [...new Set(choice.workflow ? [choice.workflow, ...counted] : counted)].sort();
  const controls = (
    <div class="history-controls">
      <div class="buttons" role="group" aria-label="Period">
        {PERIODS.map((period) => (
          <Button key={period} aria-pressed={period === choice.period} onClick={() => choose({ period })}>
            Last {period}
          </Button>
        ))}
      </div>
      <select
        aria-label="Workflow of the chart"
        value={choice.workflow ?? ''}
        onChange={(event) => choose({ workflow: event.currentTarget.value })}
      >
        <option value="">All workflows</option>
        {workflows.map((name) => (
          <option key={name} value={name}>
            {name}
          </option>
        ))}
      </select>
      <Checkbox label="Table view" isChecked={isTable} onToggle={setIsTable} />
    </div>
  );
  return (
    <Section title="Ended runs" aside={controls}>
      <Loaded reading={history} what="the chart">
        {(data) => <History key={choice.period} history={data} {...choice} isTable={isTable} />}
      </Loaded>
    </Section>
  );
}

function History({ history, period, workflow, isTable }: Choice & { history: RunHistory; isTable: boolean }) {
  // The selection stays with its time while the bars move on.
  const [selectedMs, setSelectedMs] = useState<number>();
  const intervals = intervalsOf(history, workflow);
  const selected = isTable ? undefined : intervals.find(({ fromMs }) => fromMs === selectedMs);
  const span = selected ?? wholeSpan(intervals);
  return (
    <>
      {isTable ? (
        <IntervalTable intervals={intervals} workflow={workflow} />
      ) : (
        <Bars {...{ intervals, period, selected }} onSelect={(interval) => setSelectedMs(interval?.fromMs)} />
      )}
      <div class="history-totals">
        <strong>{selected ? spanText(selected, Date.now()) : `Last ${period}`}</strong>
        <Legend span={span} workflow={workflow} />
        {selected && (
          <Button class="quiet" onClick={() => setSelectedMs(undefined)}>
            Whole {period}
          </Button>
        )}
      </div>
      {!workflow && <WorkflowTable span={span} />}
    </>
  );
}
