/** Schedules with their next times, and a dialog that creates one. */

import { useLocation } from 'preact-iso/router';
import { SCHEDULES } from '../api/refresh';
import { permits } from '../api/session';
import type { Schedule } from '../api/types';
import { useRead } from '../api/use-read';
import { Badge, StatusBadge } from '../components/badge';
import { DialogButton } from '../components/dialog';
import { TextField } from '../components/fields';
import { Loaded } from '../components/loaded';
import { PageHeader } from '../components/page-header';
import { AddScheduleDialog } from '../components/schedule-dialogs';
import { type Column, numberColumn, Table } from '../components/table';
import { Ago, Until } from '../components/time';
import { shownStatus } from '../lib/format/status';
import { formatNumber, joined, plural } from '../lib/format/text';
import { href, pathWith } from '../lib/links/base-path';
import { runHref, runsHref } from '../lib/lists/filters';
import { scheduleHref, timesOf } from '../lib/schedules/schedules';

const PAGE_SIZE = 100;

const COLUMNS: Column<Schedule>[] = [
  { name: 'Status', cell: (schedule) => <ScheduleStatus schedule={schedule} /> },
  {
    name: 'Schedule',
    cell: ({ name }) => (
      <a class="id" data-row href={scheduleHref(name)}>
        {name}
      </a>
    ),
  },
  { name: 'Last run', cell: LastRun },
  { name: 'Times', kind: 'long', cell: timesOf },
  { name: 'Workflow', cell: ({ workflow }) => <a href={runsHref({ workflow })}>{workflow}</a> },
  numberColumn('Waiting runs', ({ waiting }) => waiting, 'number wide'),
  { name: 'Next run', kind: 'number', cell: ({ next }) => (next[0] ? <Until at={next[0]} /> : '–') },
];

export function SchedulesPage() {
  const { query, route } = useLocation();
  const { prefix, page } = query;
  const schedules = useRead('/schedules', { prefix, page_size: PAGE_SIZE, page_token: page }, SCHEDULES);
  const next = schedules.data?.next_page_token;
  const isPart = !!(prefix || page || next);
  return (
    <>
      <PageHeader title="Schedules">
        {schedules.data && summaryOf(schedules.data.schedules, isPart)}
      </PageHeader>
      {isPart && (
        <TextField
          label="Name begins with"
          value={prefix ?? ''}
          onChange={(event) => route(listHref(event.currentTarget.value.trim() || undefined))}
        />
      )}
      <section class="sheet">
        <Loaded reading={schedules} what="schedules">
          {({ schedules }) => (
            <Table
              caption="Schedules"
              columns={COLUMNS}
              rows={schedules}
              keyOf={(schedule) => schedule.name}
              empty={isPart ? 'No such schedules.' : 'No schedules. A schedule starts runs at certain times.'}
            />
          )}
        </Loaded>
      </section>
      {(page || next) && (
        <p class="more run-facts">
          {page && <a href={listHref(prefix)}>First schedules</a>}
          {next && <a href={listHref(prefix, next)}>Next schedules</a>}
        </p>
      )}
      {permits('operator') && (
        <p class="more">
          <DialogButton dialog={<AddScheduleDialog />}>Add schedule…</DialogButton>
        </p>
      )}
    </>
  );
}

function listHref(prefix?: string, page?: string): string {
  return href(pathWith('/schedules', { prefix, page }));
}

function summaryOf(schedules: Schedule[], isPart: boolean): string {
  const paused = schedules.filter((schedule) => schedule.paused).length;
  return joined([
    `${isPart ? 'Showing ' : ''}${plural(schedules.length, 'schedule')}`,
    paused > 0 && `${formatNumber(paused)} paused`,
  ]);
}

export function ScheduleStatus({ schedule: { paused } }: { schedule: Schedule }) {
  if (paused) return <Badge icon="pause" tone="neutral" label="Paused" />;
  // A green tick would speak for its runs.
  return <Badge icon="play-outline" tone="neutral" label="Active" />;
}

function LastRun({ last_run: run }: Schedule) {
  if (!run) return '–';
  return (
    <a href={runHref(run.id)} title={run.id}>
      <StatusBadge status={shownStatus(run)} /> <Ago at={run.ended ?? run.started} />
    </a>
  );
}
