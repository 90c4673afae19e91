/** Errors by cause: one cause is one row, however many runs it affects. */
import { useLocation } from 'preact-iso/router';
import { RUN_DETAILS } from '../api/refresh';
import type { ErrorReport } from '../api/types';
import { useRead } from '../api/use-read';
import { Affected } from '../components/affected';
import { Badge } from '../components/badge';
import { MarkButtons } from '../components/cause-marks';
import { statesOf } from '../components/causes';
import { Loaded } from '../components/loaded';
import { PageHeader } from '../components/page-header';
import { RunLink } from '../components/run-table';
import { type Column, Table } from '../components/table';
import { Ago } from '../components/time';
import { isMarked } from '../lib/cluster/causes';
import { workflowHref } from '../lib/cluster/versions';
import { plural } from '../lib/format/text';
import { runsHref } from '../lib/lists/filters';

/** Each of these causes takes a search for its runs. */
const CAUSES_WITH_ATTRIBUTES_MAX = 10;

type ErrorKind = ErrorReport['errors'][number];

const columnsFor = (errors: ErrorKind[]): Column<ErrorKind>[] => [
  {
    name: 'Runs',
    kind: 'whole',
    cell: (error) => {
      const runs = <strong>{plural(error.count, 'run')}</strong>;
      // These runs no longer have the error, so there is no list of them.
      if (!error.cause)
        return (
          <>
            {runs} <p class="faint">restarted since</p>
          </>
        );
      return (
        <>
          <a data-row href={runsHref({ cause: error.cause })}>
            {runs}
          </a>{' '}
          <p class="faint">{statesOf(error)}</p>
          {isMarked(error) && <Badge tone="neutral" label={error.mark} />}
        </>
      );
    },
  },
  { name: 'Workflow', cell: ({ workflow }) => <a href={workflowHref(workflow)}>{workflow}</a> },
  { name: 'Step', kind: 'whole', cell: ({ step }) => (step ? <strong>{step}</strong> : 'workflow code') },
  {
    name: 'Code and message',
    kind: 'long',
    cell: (error) => (
      <>
        <p class="detail">
          {error.code && <code>{error.code}</code>} {error.message}
        </p>
        {error.cause && errors.indexOf(error) < CAUSES_WITH_ATTRIBUTES_MAX && (
          <Affected cause={error.cause} count={error.count} />
        )}
        {error.cause && (
          <div class="buttons">
            <MarkButtons cause={{ ...error, cause: error.cause }} />
          </div>
        )}
      </>
    ),
  },
  { name: 'Latest run', cell: ({ example }) => <RunLink id={example} /> },
  {
    name: 'First seen',
    kind: 'number wide faint',
    cell: ({ first, build }) => (
      <>
        <Ago at={first} />
        {build && (
          <p class="build" title={build}>
            build {build}
          </p>
        )}
      </>
    ),
  },
  { name: 'Last seen', kind: 'number', cell: ({ last }) => <Ago at={last} /> },
];

export function ErrorsPage() {
  const { workflow } = useLocation().query;
  const report = useRead('/errors', { workflow }, RUN_DETAILS);
  return (
    <>
      <PageHeader title="Errors">{report.data && summaryOf(report.data, workflow)}</PageHeader>
      <section class="sheet">
        <Loaded reading={report} what="errors">
          {({ errors }) => (
            <Table
              caption="Errors, most frequent first"
              columns={columnsFor(errors)}
              rows={errors}
              keyOf={({ cause, workflow, step, code, example }) =>
                cause ?? `${workflow} ${step} ${code} ${example}`
              }
              empty="No errors."
            />
          )}
        </Loaded>
      </section>
    </>
  );
}

function summaryOf({ errors, looked_at, complete }: ErrorReport, workflow: string | undefined): string {
  const found = errors.length ? plural(errors.length, 'cause') : 'No errors';
  const runs = `${plural(looked_at, 'run')}${workflow ? ` of ${workflow}` : ''}`;
  return `${found} in ${complete ? runs : `the newest ${runs}`}`;
}
