/** The bar above the list of runs: how many are selected, and the actions for them. */
import { useRef } from 'preact/hooks';
import { permits } from '../api/session';
import type { RunSummary } from '../api/types';
import { ACTIONS, type BulkAction, statusesFor } from '../lib/lists/bulk';
import type { Filters } from '../lib/lists/filters';
import { isSelected, NO_SELECTION, type Selection } from '../lib/lists/selection';
import { confirmForAll } from './bulk-actions';
import { Button } from './button';

interface Props {
  filters: Filters;
  shown: RunSummary[];
  /** Set if more runs match than are shown, such as `all 734 runs`. */
  allMatching: string | undefined;
  selection: Selection;
  onSelect: (selection: Selection) => void;
  onChanged: () => void;
}

export function SelectionBar({ filters, shown, allMatching, selection, onSelect, onChanged }: Props) {
  const { isAllMatching } = selection;
  const selected = shown.filter((run) => isSelected(selection, run.id));
  const isAllShown = selected.length === shown.length;
  const isPossible = (action: BulkAction) =>
    isAllMatching
      ? statusesFor(action, filters).length > 0
      : selected.some(
          (run) => permits('operator', run.workflow) && ACTIONS[action].statuses.includes(run.status),
        );
  const actions = (Object.keys(ACTIONS) as BulkAction[]).filter(
    (action) => !ACTIONS[action].needsAdmin || permits('admin'),
  );
  const toggleAll = () => onSelect(isAllShown ? NO_SELECTION : { ids: new Set(shown.map((run) => run.id)) });
  const checkbox = useRef<HTMLInputElement>(null);
  const finish = () => {
    onChanged();
    // The button that had the focus is disabled once the dialog is gone.
    setTimeout(() => checkbox.current?.focus());
  };
  return (
    <div class="selection" role="group" aria-label="Selected runs">
      <label class="choice">
        <input
          ref={checkbox}
          type="checkbox"
          aria-label="Select all shown runs"
          checked={isAllShown}
          indeterminate={!isAllShown && selected.length > 0}
          onChange={toggleAll}
        />
        <span aria-live="polite">
          {selected.length
            ? `Selected ${isAllMatching ? `${allMatching ?? 'all runs'} that match` : selected.length}`
            : 'Select all'}
        </span>
      </label>
      {isAllShown && allMatching && (
        <Button
          class="quiet"
          onClick={() => onSelect(isAllMatching ? NO_SELECTION : { ...selection, isAllMatching: true })}
        >
          {isAllMatching ? 'Clear selection' : `Select ${allMatching} that match`}
        </Button>
      )}
      <div class="buttons">
        {actions.map((action) => (
          <Button
            key={action}
            disabled={!isPossible(action)}
            onClick={() => confirmForAll(action, filters, isAllMatching ? undefined : selected, finish)}
          >
            {ACTIONS[action].label}
          </Button>
        ))}
      </div>
    </div>
  );
}
