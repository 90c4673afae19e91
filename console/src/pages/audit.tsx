/** The audit log: who has changed what, newest first. The address says which page of it is shown. */
import { useLocation } from 'preact-iso/router';
import { permits } from '../api/session';
import type { AuditRecord } from '../api/types';
import { useRead } from '../api/use-read';
import { Loaded } from '../components/loaded';
import { PageHeader } from '../components/page-header';
import { RunLink } from '../components/run-table';
import { type Column, Table } from '../components/table';
import { Moment } from '../components/time';
import { subjectKind } from '../lib/cluster/audit';
import { href, pathWith } from '../lib/links/base-path';

const PAGE_SIZE = 100;
/** No event announces a record. */
const INTERVAL_MS = 5_000;

const COLUMNS: Column<AuditRecord>[] = [
  { name: 'Time', kind: 'whole faint', cell: ({ at }) => <Moment at={at} /> },
  { name: 'Who', kind: 'name', cell: ({ by }) => <strong>{by}</strong> },
  { name: 'Action', kind: 'whole', cell: ({ action }) => action },
  { name: 'Subject', kind: 'name', cell: (record) => <Subject record={record} /> },
  { name: 'Details', kind: 'long name', cell: ({ detail }) => detail },
  { name: 'From', kind: 'number faint', cell: ({ from }) => from ?? '–' },
];

export function AuditPage() {
  const { page } = useLocation().query;
  if (!permits('admin')) return <PageHeader title="Audit log">Only an admin can read it.</PageHeader>;
  // Another page of the log begins at its heading again.
  return <Records key={page} page={page} />;
}

function Records({ page }: { page: string | undefined }) {
  const log = useRead(
    '/audit',
    { page_size: PAGE_SIZE, page_token: page },
    page ? {} : { everyMs: INTERVAL_MS },
  );
  const older = log.data?.next_page_token;
  return (
    <>
      <PageHeader title="Audit log">Who has changed what, newest first</PageHeader>
      <section class="sheet">
        <Loaded reading={log} what="the audit log">
          {({ records }) => (
            <Table
              caption="Audit log"
              columns={COLUMNS}
              rows={records}
              keyOf={(record) => records.length - records.indexOf(record)}
              empty={
                page
                  ? 'No older records.'
                  : 'No records. The cluster records the changes of people who have signed in, of API keys and of client certificates.'
              }
            />
          )}
        </Loaded>
      </section>
      <p class="more run-facts">
        {page && <a href={auditHref()}>Newest records</a>}
        {older && <a href={auditHref(older)}>Older records</a>}
      </p>
    </>
  );
}

function auditHref(page?: string): string {
  return href(pathWith('/cluster/audit', { page }));
}

function Subject({ record }: { record: AuditRecord }) {
  const subject = record.subject ?? '';
  switch (subjectKind(record)) {
    case 'run':
      return <RunLink id={subject} />;
    case 'deleted run':
      return (
        <details class="faint">
          <summary>deleted run</summary>
          <code>{subject}</code>
        </details>
      );
    case 'other':
      return <>{subject}</>;
  }
}
