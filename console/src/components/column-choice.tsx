/** The attributes that the list of runs shows as columns. This browser remembers the choice. */
import { useState } from 'preact/hooks';
import type { RunSummary } from '../api/types';
import { countAttributes, defaultColumns } from '../lib/lists/attribute-counts';
import { Dialog, DialogButton } from './dialog';
import { Checkbox } from './fields';
import { preference } from './preference';

/** More would leave no room for the error of a run. */
const COLUMNS_MAX = 3;
/** Stands for no choice, which differs from a choice of no columns. */
const AUTOMATIC = 'automatic';

/** Stored as a query, such as `name=customer&name=region`. */
const stored = preference('columns', AUTOMATIC);

export function chosenAttributes(): string[] {
  return new URLSearchParams(stored.value).getAll('name').slice(0, COLUMNS_MAX);
}

export function attributeColumns(runs: RunSummary[]): string[] {
  return stored.value === AUTOMATIC ? defaultColumns(runs) : chosenAttributes();
}

export function ColumnChoice({ runs }: { runs: RunSummary[] }) {
  return (
    <DialogButton class="quiet" dialog={<ColumnDialog runs={runs} />}>
      Columns…
    </DialogButton>
  );
}

function ColumnDialog({ runs }: { runs: RunSummary[] }) {
  const [chosen, setChosen] = useState(() => attributeColumns(runs));
  const [names] = useState(() =>
    [...new Set([...chosen, ...countAttributes(runs).map(({ name }) => name)])].sort(),
  );
  const save = async () => {
    if (names.length) stored.value = String(new URLSearchParams(chosen.map((name) => ['name', name])));
    return true;
  };
  return (
    <Dialog title="Attributes as columns" action="Save" onSubmit={save}>
      <p>
        {names.length
          ? `Choose up to ${COLUMNS_MAX} attributes of the listed runs. This browser remembers them.`
          : 'The listed runs have no attributes. A run gets them when it starts, or from its workflow.'}
      </p>
      <div class="choices">
        {names.map((name) => (
          <Checkbox
            key={name}
            label={name}
            isChecked={chosen.includes(name)}
            isDisabled={!chosen.includes(name) && chosen.length >= COLUMNS_MAX}
            onToggle={(isOn) =>
              setChosen(isOn ? [...chosen, name] : chosen.filter((other) => other !== name))
            }
          />
        ))}
      </div>
    </Dialog>
  );
}
