/** The runs of a workflow that are quarantined because the code has changed, and what to do about them. */
import { RUN_DETAILS } from '../api/refresh';
import { permits } from '../api/session';
import type { Workflow } from '../api/types';
import { useRead } from '../api/use-read';
import { Section } from '../components/section';
import { commandFor } from '../lib/format/shell';
import { listOf, plural } from '../lib/format/text';
import { type Filters, queryOf, runsHref } from '../lib/lists/filters';
import { Reasons } from './reasons';

const RUNS_MAX = 100;

export function Quarantine({ workflow }: { workflow: Workflow }) {
  const filters = { workflow: workflow.name, status: 'quarantined', diverged: true } satisfies Filters;
  const page = useRead('/runs', { ...queryOf(filters), page_size: RUNS_MAX }, RUN_DETAILS).data;
  const runs = page?.runs ?? [];
  const [first] = runs;
  if (!first) return null;
  const versions = listOf([...new Set(runs.map((run) => `v${run.version}`))]);
  const count = `${page?.next_page_token ? 'At least ' : ''}${plural(runs.length, 'run is', 'runs are')}`;
  return (
    <Section title={`${count} quarantined`} aside={<a href={runsHref(filters)}>View runs</a>}>
      <div class="prose">
        <p class="warning">
          The code of {versions} does not fit their journals. It was changed without a new version, or it is
          not deterministic. Nothing was lost or undone.
        </p>
        <Reasons runs={runs.map(({ id, error }) => ({ id, why: error?.message ?? '' }))} />
        <h3>What to do</h3>
        <p>
          Start a worker that has the old code as {versions} again, and the changed code as a new version. The
          runs continue when it connects. If one does not, resume it, as in{' '}
          <code>{commandFor('run resume', first.id)}</code>.
        </p>
        {workflow.versions.length > 1 && permits('admin') && (
          <p>Or check below whether another version fits them. They continue when you move them there.</p>
        )}
      </div>
    </Section>
  );
}
