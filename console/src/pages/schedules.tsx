/** Schedules with their next times, and a dialog that creates one. */

import { SCHEDULES } from '../api/refresh';
import { permits } from '../api/session';
import type { Schedule } from '../api/types';
import { useRead } from '../api/use-read';
import { Badge } from '../components/badge';
import { DialogButton } from '../components/dialog';
import { Loaded } from '../components/loaded';
import { PageHeader } from '../components/page-header';
import { AddScheduleDialog } from '../components/schedule-dialogs';
import { type Column, numberColumn, Table } from '../components/table';
import { Until } from '../components/time';
import { formatNumber, joined, plural } from '../lib/format/text';
import { runsHref } from '../lib/lists/filters';
import { scheduleHref, timesOf } from '../lib/schedules/schedules';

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
  { name: 'Times', kind: 'long', cell: timesOf },
  { name: 'Workflow', cell: ({ workflow }) => <a href={runsHref({ workflow })}>{workflow}</a> },
  numberColumn('Waiting runs', ({ waiting }) => waiting, 'number wide'),
  { name: 'Next run', kind: 'number', cell: ({ next }) => (next[0] ? <Until at={next[0]} /> : '–') },
];

export function SchedulesPage() {
  const schedules = useRead('/schedules', {}, SCHEDULES);
  return (
    <>
      <PageHeader title="Schedules">{schedules.data && summaryOf(schedules.data.schedules)}</PageHeader>
      <section class="sheet">
        <Loaded reading={schedules} what="schedules">
          {({ schedules }) => (
            <Table
              caption="Schedules"
              columns={COLUMNS}
              rows={schedules}
              keyOf={(schedule) => schedule.name}
              empty="No schedules. A schedule starts runs at certain times."
            />
          )}
        </Loaded>
      </section>
      {permits('operator') && (
        <p class="more">
          <DialogButton dialog={<AddScheduleDialog />}>Add schedule…</DialogButton>
        </p>
      )}
    </>
  );
}

function summaryOf(schedules: Schedule[]): string {
  const paused = schedules.filter((schedule) => schedule.paused).length;
  return joined([plural(schedules.length, 'schedule'), paused > 0 && `${formatNumber(paused)} paused`]);
}

export function ScheduleStatus({ schedule: { paused } }: { schedule: Schedule }) {
  if (paused) return <Badge icon="pause" tone="neutral" label="Paused" />;
  return <Badge label="Active" />;
}
