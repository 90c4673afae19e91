/** What starts next: schedules and runs that were started for later, in one list by time. */
import { useLocation } from 'preact-iso/router';
import { read } from '../api/client';
import type { Answer, UpcomingStart } from '../api/types';
import { useRead } from '../api/use-read';
import { Loaded } from '../components/loaded';
import { PageHeader } from '../components/page-header';
import { RunLink } from '../components/run-table';
import { type Column, Table } from '../components/table';
import { ClockTime, Until } from '../components/time';
import { workflowHref } from '../lib/cluster/versions';
import { href, pathWith } from '../lib/links/base-path';
import { scheduleHref, timesOf } from '../lib/schedules/schedules';

const PAGE_SIZE = 100;
/** A page of the API is short or empty if many timers lie before the next start. */
const PAGES_MAX = 10;
const INTERVAL_MS = 15_000;

const COLUMNS: Column<UpcomingStart>[] = [
  { name: 'Time', kind: 'whole', cell: ({ at }) => <ClockTime at={at} /> },
  {
    name: 'Run or schedule',
    cell: ({ run, schedule }) =>
      schedule ? (
        <a class="id" data-row href={scheduleHref(schedule.name)}>
          {schedule.name}
        </a>
      ) : (
        <RunLink id={run} />
      ),
  },
  { name: 'Workflow', cell: ({ workflow }) => <a href={workflowHref(workflow)}>{workflow}</a> },
  { name: 'Repeats', kind: 'long faint', cell: ({ schedule }) => (schedule ? timesOf(schedule) : 'once') },
  { name: 'Starts', kind: 'number', cell: ({ at }) => <Until at={at} /> },
];

export function UpcomingPage() {
  const { page } = useLocation().query;
  const upcoming = useRead('/upcoming', { page_token: page }, { everyMs: INTERVAL_MS }, () =>
    readStarts(page),
  );
  const next = upcoming.data?.next_page_token;
  return (
    <>
      <PageHeader title="Upcoming">
        Each schedule with its next time, and the runs that were started for later.
      </PageHeader>
      <section class="sheet">
        <Loaded reading={upcoming} what="the next starts">
          {({ starts }) => (
            <Table
              caption="Next starts, the earliest first"
              columns={COLUMNS}
              rows={starts}
              keyOf={({ at, run }) => `${at} ${run}`}
              empty={next ? 'Nothing starts soon.' : 'Nothing is planned.'}
            />
          )}
        </Loaded>
      </section>
      {(page || next) && (
        <p class="more run-facts">
          {page && <a href={href('/upcoming')}>Earliest starts</a>}
          {next && <a href={href(pathWith('/upcoming', { page: next }))}>Later starts</a>}
        </p>
      )}
    </>
  );
}

async function readStarts(first: string | undefined): Promise<Answer<'get', '/upcoming'>> {
  const starts: UpcomingStart[] = [];
  let page_token = first;
  for (let pages = 1; ; pages++) {
    const page = await read('/upcoming', { page_size: PAGE_SIZE - starts.length, page_token });
    starts.push(...page.starts);
    page_token = page.next_page_token ?? undefined;
    if (!page_token || starts.length >= PAGE_SIZE || pages === PAGES_MAX) return { ...page, starts };
  }
}
