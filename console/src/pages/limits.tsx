/** Limits on rate and concurrency, the steps that wait for them, and when the next one can start. */

import { useState } from 'preact/hooks';
import { refreshReads } from '../api/cached-read';
import { change } from '../api/client';
import { isLimitChange } from '../api/refresh';
import { permits } from '../api/session';
import type { Limit } from '../api/types';
import { useRead } from '../api/use-read';
import { Badge } from '../components/badge';
import { Button } from '../components/button';
import { Dialog, OnClose } from '../components/dialog';
import { Checkbox, TextField, textOf } from '../components/fields';
import { Loaded } from '../components/loaded';
import { perform } from '../components/notice';
import { PageHeader } from '../components/page-header';
import { type Column, numberColumn, partitionColumn, Table } from '../components/table';
import { Until } from '../components/time';
import { formatNumber, listOf, plural, sum, toNumber } from '../lib/format/text';
import { formatApiDuration } from '../lib/format/time';

const INTERVAL_MS = 2_000;

export function LimitsPage() {
  const limits = useRead('/limits', {}, { on: isLimitChange, everyMs: INTERVAL_MS });
  const [edited, setEdited] = useState<Limit | 'new'>();
  return (
    <>
      <PageHeader title="Limits">{limits.data && summaryOf(limits.data.limits)}</PageHeader>
      <section class="sheet">
        <Loaded reading={limits} what="limits">
          {({ limits, left_out }) => (
            <>
              <Table
                caption="Limits"
                columns={columnsFor(limits, setEdited)}
                rows={limits}
                keyOf={(limit) => `${limit.partition} ${limit.name}`}
                empty="No limits. A limit that steps name has no effect until you add it, or until the API that they call answers “too many requests”."
              />
              {toNumber(left_out) > 0 && (
                <p class="more">{plural(toNumber(left_out), 'more limit')} with fewer waiting steps</p>
              )}
            </>
          )}
        </Loaded>
      </section>
      {permits('admin') && (
        <p class="more">
          <Button onClick={() => setEdited('new')}>Add limit…</Button>
        </p>
      )}
      <OnClose.Provider value={() => setEdited(undefined)}>
        {edited && <LimitDialog limit={edited === 'new' ? undefined : edited} />}
      </OnClose.Provider>
    </>
  );
}

function isClosed({ closed_until }: Limit): boolean {
  return closed_until !== null && Date.parse(closed_until) > Date.now();
}

function summaryOf(limits: Limit[]): string {
  const waiting = sum(limits.map((limit) => toNumber(limit.waiting)));
  const closed = limits.filter(isClosed).map((limit) => limit.name);
  const steps = waiting ? `${plural(waiting, 'step')} waiting` : 'No steps waiting';
  return closed.length ? `${steps} · ${listOf(closed)} closed` : steps;
}

function columnsFor(limits: Limit[], onEdit: (limit: Limit) => void): Column<Limit>[] {
  return [
    { name: 'Status', cell: (limit) => <LimitStatus limit={limit} /> },
    { name: 'Limit', cell: (limit) => limit.name },
    ...partitionColumn(limits),
    { name: 'Rate', cell: rateOf },
    {
      name: 'Waiting',
      kind: 'number',
      cell: ({ waiting, oldest_wait }) =>
        `${formatNumber(waiting)}${oldest_wait ? ` for ${formatApiDuration(oldest_wait)}` : ''}`,
    },
    numberColumn('In use', (limit) => limit.held, 'number wide'),
    {
      name: 'Next slot',
      kind: 'number',
      cell: ({ next_admission }) => (next_admission ? <Until at={next_admission} /> : 'when a step ends'),
    },
    ...editColumn(onEdit),
  ];
}

function editColumn(onEdit: (limit: Limit) => void): Column<Limit>[] {
  if (!permits('admin')) return [];
  const cell = (limit: Limit) => (
    <Button class="quiet" onClick={() => onEdit(limit)} aria-label={`Edit ${limit.name}`}>
      Edit…
    </Button>
  );
  return [{ name: 'Edit', kind: 'action', cell }];
}

function rateOf({ description, family, for_each_key }: Limit): string {
  if (for_each_key) return `${description} · for each key`;
  return family ? `${description} · from ${family}` : description;
}

function LimitStatus({ limit }: { limit: Limit }) {
  if (isClosed(limit)) return <Badge icon="pause" tone="error" label="Closed" />;
  const { reopening_percent } = limit;
  if (reopening_percent < 100)
    return <Badge icon="hourglass" tone="active" label={`Reopening, ${reopening_percent}%`} />;
  return <Badge label="Open" />;
}

function LimitDialog({ limit }: { limit: Limit | undefined }) {
  const partitions = useRead('/cluster', {}).data?.partitions ?? 1;
  const [isForCluster, setIsForCluster] = useState(limit?.whole_cluster ?? false);
  const save = (form: FormData) => {
    const integer = (name: string) => (textOf(form, name) ? Number(textOf(form, name)) : null);
    const name = limit?.name ?? textOf(form, 'name');
    const rate = textOf(form, 'rate') || null;
    const concurrency = integer('concurrency');
    const isRemoved = limit && !rate && !concurrency;
    return perform(
      `save limit ${name}`,
      () =>
        isRemoved
          ? change('delete', '/limits/{name}', { name })
          : change(
              'put',
              '/limits/{name}',
              { name },
              { rate, burst: integer('burst'), concurrency, whole_cluster: isForCluster },
            ),
      () => `${isRemoved ? 'Removed' : 'Saved'} limit ${name}.`,
    ).finally(refreshReads);
  };
  return (
    <Dialog title={limit ? `Edit limit ${limit.name}` : 'Add limit'} action="Save" onSubmit={save}>
      {!limit && (
        <TextField
          name="name"
          label="Name"
          required
          hint="The name that steps use. With stripe:*, each key such as stripe:acct_42 gets a limit of its own."
        />
      )}
      <TextField
        name="rate"
        label="Rate"
        defaultValue={limit?.rate ?? ''}
        hint="For example 10/s or 600/m. Empty: unlimited."
      />
      <TextField
        name="burst"
        label="Burst"
        defaultValue={limit?.burst ?? ''}
        type="number"
        min={1}
        hint="Steps that can start at once after an idle period."
      />
      <TextField
        name="concurrency"
        label="Concurrency"
        defaultValue={limit?.concurrency ?? ''}
        type="number"
        min={1}
        hint={`Steps that can run at the same time. Empty: unlimited.${limit ? ' Clear both fields to remove the limit.' : ''}`}
      />
      {(partitions > 1 || limit?.whole_cluster) && (
        <>
          <Checkbox label="For all partitions together" isChecked={isForCluster} onToggle={setIsForCluster} />
          <p class="hint">
            {isForCluster
              ? 'Each partition admits an equal share, even if that of another one lies unused.'
              : `Each partition admits these numbers, so the cluster admits up to ${partitions} times as much.`}
          </p>
        </>
      )}
    </Dialog>
  );
}
