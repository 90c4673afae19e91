/** The bar above the list of runs: its filters, each of which can be removed, and a field that suggests more. */
import { useEffect, useRef, useState } from 'preact/hooks';
import { useLocation } from 'preact-iso/router';
import type { RunSummary } from '../api/types';
import { useRead } from '../api/use-read';
import { joined } from '../lib/format/text';
import {
  eachFilter,
  type Filter,
  type Filters,
  labelOf,
  runsHref,
  withFilters,
  withoutFilter,
} from '../lib/lists/filters';
import { type Suggestion, suggestionsFor } from '../lib/lists/suggestions';
import { useOverview } from './attention';
import { Button } from './button';
import { Dialog, OnClose } from './dialog';
import { SelectField, TextField, textOf } from './fields';

/** `runs` are those of the list. Their attributes are suggested. */
export function FilterBar({ filters, runs }: { filters: Filters; runs: RunSummary[] | undefined }) {
  const { route } = useLocation();
  const field = useRef<HTMLInputElement>(null);
  const [text, setText] = useState('');
  const [isOpen, setIsOpen] = useState(false);
  const [isAskingForTimes, setIsAskingForTimes] = useState(false);
  // A label, because suggestions that arrive later move the others.
  const [marked, setMarked] = useState<string>();
  const errors = useRead(isOpen || filters.cause ? '/errors' : null, {}).data?.errors;
  const versions = useOverview().data?.workflows;
  const suggestions = isOpen ? suggestionsFor(text, { versions, errors, runs }, filters) : [];
  const index = Math.max(
    suggestions.findIndex(({ label }) => label === marked),
    text.trim() && isOpen ? 0 : -1,
  );
  useEffect(() => {
    document.getElementById(`suggestion-${index}`)?.scrollIntoView({ block: 'nearest' });
  }, [index]);
  const type = (text: string, isOpen: boolean) => {
    setText(text);
    setIsOpen(isOpen);
    setMarked(undefined);
  };
  const add = ({ filters: added }: Suggestion) => {
    type('', false);
    if (added.length) route(runsHref(withFilters(filters, added)));
    else setIsAskingForTimes(true);
  };
  const remove = (filter: Filter) => route(runsHref(withoutFilter(filters, filter)));
  const active = eachFilter(filters);
  const press = (event: KeyboardEvent) => {
    const { key } = event;
    const [chosen, last] = [suggestions[index], active.at(-1)];
    if (event.isComposing) return;
    if (key === 'ArrowDown' || key === 'ArrowUp') {
      setIsOpen(true);
      setMarked(
        suggestions.at(key === 'ArrowUp' ? Math.max(index, 0) - 1 : (index + 1) % suggestions.length)?.label,
      );
    } else if (key === 'Enter' && chosen) add(chosen);
    else if (key === 'Escape') type('', false);
    else if (key === 'Backspace' && !text && last && !event.repeat) remove(last);
    else return;
    event.preventDefault();
  };
  const chipLabel = (filter: Filter) => {
    const error = filter[0] === 'cause' && errors?.find(({ cause }) => cause === filter[1]);
    return error ? `cause ${joined([error.step, error.message])}` : labelOf(filter);
  };
  return (
    <div class="filter-bar">
      {active.map((filter) => (
        <Button
          key={filter.join()}
          class="filter"
          aria-label={`Remove filter ${chipLabel(filter)}`}
          onClick={() => {
            remove(filter);
            field.current?.focus();
          }}
        >
          <span>{chipLabel(filter)}</span> ×
        </Button>
      ))}
      <input
        ref={field}
        role="combobox"
        aria-label="Add a filter"
        aria-autocomplete="list"
        aria-controls="suggestions"
        aria-expanded={isOpen}
        aria-activedescendant={index < 0 ? undefined : `suggestion-${index}`}
        placeholder="Filter by status, workflow, step, code, customer=ada, time or text"
        autocomplete="off"
        spellcheck={false}
        value={text}
        onInput={(event) => type(event.currentTarget.value, true)}
        onClick={() => setIsOpen(true)}
        onFocus={() => setIsOpen(!!text)}
        onBlur={() => setIsOpen(false)}
        onKeyDown={press}
      />
      <div
        id="suggestions"
        role="listbox"
        aria-label="Suggestions"
        hidden={!isOpen}
        tabIndex={-1}
        onMouseDown={(event) => event.preventDefault()}
      >
        {suggestions.map((suggestion, at) => (
          <Button
            key={suggestion.label}
            id={`suggestion-${at}`}
            role="option"
            tabIndex={-1}
            aria-selected={at === index}
            onClick={() => add(suggestion)}
          >
            {suggestion.label}
          </Button>
        ))}
      </div>
      <OnClose.Provider value={() => setIsAskingForTimes(false)}>
        {isAskingForTimes && <TimeRangeDialog filters={filters} />}
      </OnClose.Provider>
    </div>
  );
}

function TimeRangeDialog({ filters }: { filters: Filters }) {
  const { route } = useLocation();
  const [from, setFrom] = useState('');
  const apply = async (form: FormData) => {
    const timeOf = (name: string) => textOf(form, name) && new Date(textOf(form, name)).toISOString();
    const event = textOf(form, 'event');
    route(runsHref({ ...filters, [`${event}_after`]: timeOf('from'), [`${event}_before`]: timeOf('to') }));
    return true;
  };
  const max = '9999-12-31T23:59';
  return (
    <Dialog title="Time range" action="Add filter" onSubmit={apply}>
      <SelectField
        name="event"
        label="Runs that"
        options={[
          ['started', 'started'],
          ['ended', 'ended'],
        ]}
      />
      <TextField
        name="from"
        label="After"
        type="datetime-local"
        max={max}
        onInput={(event) => setFrom(event.currentTarget.value)}
      />
      <TextField
        name="to"
        label="Before"
        type="datetime-local"
        min={from}
        max={max}
        hint="In your time zone. One of the two may be empty."
      />
    </Dialog>
  );
}
