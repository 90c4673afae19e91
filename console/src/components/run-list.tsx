/** The rows of the list of runs, and their selection. They do not move while the user points at them or has selected some. */
import { useRef, useState } from 'preact/hooks';
import { permits } from '../api/session';
import type { RunSummary } from '../api/types';
import { plural } from '../lib/format/text';
import { type Filters, runsHref } from '../lib/lists/filters';
import { isSelected, NO_SELECTION, toggled } from '../lib/lists/selection';
import { keepInPlace } from '../lib/lists/stable-rows';
import { Button } from './button';
import { attributeColumns } from './column-choice';
import { RunTable } from './run-table';
import { SelectionBar } from './selection-bar';
import type { Column } from './table';

export interface Listed {
  /** The stuck runs come first. */
  runs: RunSummary[];
  stuck: RunSummary[];
  hasMoreStuck: boolean;
  /** How many runs were requested. */
  size: number;
}

interface Props {
  filters: Filters;
  latest: Listed;
  /** Set if more runs match than are listed, such as `all 734 runs`. */
  allMatching: string | undefined;
}

export function RunList({ filters, latest, allMatching }: Props) {
  const [selection, select] = useState(NO_SELECTION);
  const [isPointedAt, setIsPointedAt] = useState(false);
  const [isFocused, setIsFocused] = useState(false);
  const { held, rows, hidden, showLatest, letGo } = useHeldRows(
    latest,
    isPointedAt || isFocused || selection.ids.size > 0,
  );
  const ids = rows.map((run) => run.id);
  const toggle = (id: string, event: MouseEvent | KeyboardEvent) =>
    select(toggled(selection, ids, id, event));
  const canChange = permits('operator');
  const checkboxes: Column<RunSummary> = {
    name: 'Selected',
    kind: 'run-select',
    cell: ({ id }) => (
      <label class="above">
        <input
          type="checkbox"
          value={id}
          aria-label={`Select ${id}`}
          checked={isSelected(selection, id)}
          onClick={(event) => toggle(id, event)}
        />
      </label>
    ),
  };
  const press = (event: KeyboardEvent) => {
    const id = (event.target as Element).closest('tr')?.querySelector('input')?.value;
    if (id && event.key.toLowerCase() === 'x' && !event.ctrlKey && !event.metaKey) toggle(id, event);
  };
  const isStuck = (run: RunSummary) => held.stuck.some(({ id }) => id === run.id);
  const [stuck, others] = [rows.filter(isStuck), rows.filter((run) => !isStuck(run))];
  const stuckTitle = (
    <>Stuck runs {held.hasMoreStuck && <a href={runsHref({ ...filters, status: 'stuck' })}>Show all</a>}</>
  );
  const afterChange = () => {
    select(NO_SELECTION);
    letGo(ids.filter((id) => isSelected(selection, id)));
  };
  return (
    <>
      {canChange && (
        <SelectionBar
          filters={filters}
          shown={rows}
          allMatching={allMatching}
          selection={selection}
          onSelect={select}
          onChanged={afterChange}
        />
      )}
      <div
        class="list"
        onPointerEnter={(event) => setIsPointedAt(event.pointerType === 'mouse')}
        onPointerLeave={() => setIsPointedAt(false)}
        onFocusCapture={() => setIsFocused(true)}
        onBlurCapture={() => setIsFocused(false)}
        onKeyDownCapture={press}
      >
        <p class="newer" aria-live="polite">
          {hidden > 0 && <Button onClick={showLatest}>Show {plural(hidden, 'newer run')}</Button>}
        </p>
        <RunTable
          caption="Runs"
          attributes={attributeColumns(rows)}
          first={canChange ? checkboxes : undefined}
          runs={[
            { title: stuck.length > 0 && stuckTitle, rows: stuck },
            { title: stuck.length > 0 && others.length > 0 && 'Newest', rows: others },
          ]}
        />
      </div>
    </>
  );
}

/** While the rows are held, they follow `latest` only on request. Those that the user has changed disappear when they no longer match. */
function useHeldRows(latest: Listed, isHeld: boolean) {
  const held = useRef(latest);
  const [changed, letGo] = useState<string[]>([]);
  const [, renderAgain] = useState({});
  const stays = ({ id }: RunSummary) => !changed.includes(id) || latest.runs.some((run) => run.id === id);
  if (!isHeld || held.current.size !== latest.size || !held.current.runs.some(stays)) held.current = latest;
  const showLatest = () => {
    held.current = latest;
    renderAgain({});
  };
  return {
    ...keepInPlace(held.current.runs.filter(stays), latest.runs),
    held: held.current,
    showLatest,
    letGo,
  };
}
