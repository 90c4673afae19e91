/** What the pages of a run and of a schedule have in common. */
import type { ComponentChildren } from 'preact';
import { ApiError } from '../api/client';
import { permits } from '../api/session';
import type { Run } from '../api/types';
import type { Reading } from '../api/use-read';
import { href } from '../lib/links/base-path';
import { attributeFilter, runHref, runsHref } from '../lib/lists/filters';
import { Loaded } from './loaded';
import { PageHeader } from './page-header';

interface Props<T> {
  id: string;
  /** The title of the browser's tab, if it differs from the ID. */
  title?: string;
  /** The heading, if it differs from the ID. */
  name?: ComponentChildren;
  summary: ComponentChildren;
  reading: Reading<T>;
  /** The page with the whole list. */
  list: { path: string; name: string };
  /** A link that helps if there is nothing with this ID. */
  alternative: ComponentChildren;
  /** Whether the last data stays visible once it is deleted. */
  isKept?: boolean;
  children: (data: T) => ComponentChildren;
}

export function DetailPage<T>({ id, title = id, name = id, reading, list, children, ...props }: Props<T>) {
  const { data, error } = reading;
  const isMissing = error instanceof ApiError && !error.isRetryable;
  if (isMissing && !(props.isKept && data)) {
    return (
      <PageHeader name={name} title={id}>
        {error.message}.{' '}
        {error.takenBy ? <a href={runHref(error.takenBy)}>Open that run</a> : props.alternative}
      </PageHeader>
    );
  }
  return (
    <>
      <p class="path">
        <a href={href(list.path)}>{list.name}</a> /
      </p>
      <PageHeader name={name} title={title}>
        {props.summary}
      </PageHeader>
      <Loaded reading={reading} what={id}>
        {children}
      </Loaded>
    </>
  );
}

interface HeadProps {
  workflow: string;
  facts: ComponentChildren;
  actions: ComponentChildren;
}

export function DetailHead({ workflow, facts, actions }: HeadProps) {
  return (
    <div class="run-head">
      <div class="run-facts">{facts}</div>
      {actions && permits('operator', workflow) && (
        <div class="actions" role="group" aria-label="Actions">
          {actions}
        </div>
      )}
    </div>
  );
}

/** The last facts of a run, and those that a schedule gives to its runs. */
export function CommonFacts({ of }: { of: Pick<Run, 'serial_key' | 'priority' | 'tenant' | 'attributes'> }) {
  return (
    <>
      {of.serial_key && <span>serial key {of.serial_key}</span>}
      {of.priority !== 0 && <span>priority {of.priority}</span>}
      {of.tenant && <a href={runsHref({ tenant: of.tenant })}>tenant {of.tenant}</a>}
      {Object.entries(of.attributes).map(([name, value]) => (
        <a key={name} class="filter" href={runsHref({ attribute: attributeFilter(name, value) })}>
          {name} <strong>{String(value)}</strong>
        </a>
      ))}
    </>
  );
}
