/** The list of runs: stuck ones first, then the newest. The page's address contains the filters. */

import { useRef, useState } from 'preact/hooks';
import { ApiError } from '../api/client';
import { readRuns, refreshFor } from '../api/run-pages';
import { permits } from '../api/session';
import { type Reading, useRead } from '../api/use-read';
import { BulkConfirmation } from '../components/bulk-actions';
import { Button } from '../components/button';
import { ColumnChoice } from '../components/column-choice';
import { FilterBar } from '../components/filter-bar';
import { Empty, Loaded } from '../components/loaded';
import { PageHeader } from '../components/page-header';
import { type Listed, RunList } from '../components/run-list';
import { RunLink } from '../components/run-table';
import { useFilters } from '../components/search';
import { formatCount, StatusCounts, useCounts } from '../components/status-counts';
import { Views } from '../components/views';
import { plural } from '../lib/format/text';
import { startHref } from '../lib/links/start-link';
import { eachFilter, type Filters, queryOf, runsHref, statusesOf } from '../lib/lists/filters';

const SIZES = [50, 150, 500];
/** More stuck runs than these would hide the newest ones. */
const STUCK_MAX = 8;

export function RunsPage() {
  const filters = useFilters();
  const address = runsHref(filters);
  const [more, setMore] = useState({ address, size: 0 });
  const size = (more.address === address && more.size) || 50;
  const nextSize = SIZES.find((next) => next > size);
  const list = useList(filters, size);
  const total = useCounts(filters)?.total;
  const runs = total && (total.exact ? plural(total.count, 'run') : `${formatCount(total)} runs`);
  return (
    <>
      <div class="runs-head">
        <PageHeader title="Runs">
          {runs && `${runs} · ${hasStuckFirst(filters) ? 'stuck first, then newest' : 'newest first'}`}
        </PageHeader>
        <Views filters={filters} />
        <ColumnChoice runs={list.data?.runs ?? []} />
        {permits('operator') && <a href={startHref({ workflow: filters.workflow })}>Start a run</a>}
      </div>
      <FilterBar filters={filters} runs={list.data?.runs} />
      <StatusCounts filters={filters} />
      <Loaded reading={list} what="runs">
        {(listed) => (
          <div class="sheet" key={address}>
            {listed.runs.length > 0 ? (
              <RunList
                filters={filters}
                latest={listed}
                allMatching={listed.goesOn ? `all ${runs ?? 'runs'}` : undefined}
              />
            ) : (
              !listed.goesOn && <NoRuns filters={filters} />
            )}
            {listed.goesOn && (
              <p class="more">
                Showing {plural(listed.runs.length, 'run')}. Older ones may match, too.{' '}
                {nextSize ? (
                  <Button onClick={() => setMore({ address, size: nextSize })}>Show more</Button>
                ) : (
                  'Add a filter to find them.'
                )}
              </p>
            )}
          </div>
        )}
      </Loaded>
      <BulkConfirmation key={address} />
    </>
  );
}

function hasStuckFirst(filters: Filters): boolean {
  return !statusesOf(filters).length && !filters.activity;
}

function useList(filters: Filters, size: number): Reading<Listed & { goesOn: boolean }> {
  const isStuckFirst = hasStuckFirst(filters);
  const newest = useRuns(filters, size);
  const stuck = useRuns(isStuckFirst ? { ...filters, status: 'stuck' } : null, STUCK_MAX + 1);
  const last = useRef<{ address: string; data: Listed & { goesOn: boolean } }>(undefined);
  const address = runsHref(filters);
  // Stuck runs have to be known first: if they appeared later, they would move the row that the user is about to click.
  if (newest.data && (!isStuckFirst || stuck.data || stuck.error)) {
    const allStuck = stuck.data?.runs ?? [];
    const first = allStuck.slice(0, STUCK_MAX);
    const others = newest.data.runs.filter((run) => !first.some(({ id }) => id === run.id));
    const hasMoreStuck = allStuck.length > STUCK_MAX;
    const goesOn = !!newest.data.next_page_token;
    last.current = {
      address,
      data: { runs: [...first, ...others], stuck: first, hasMoreStuck, size, goesOn },
    };
  }
  return {
    // The shorter list stays while a longer one is read.
    data: last.current?.address === address ? last.current.data : undefined,
    error: newest.error ?? stuck.error,
    refresh: () => {
      newest.refresh();
      stuck.refresh();
    },
  };
}

/** A search for something rare takes many requests. They are limited to one for each row, because the page repeats them. */
function useRuns(filters: Filters | null, size: number) {
  const query = { ...queryOf(filters ?? {}), page_size: size, explain: true };
  return useRead(filters && '/runs', query, refreshFor(query), () =>
    readRuns(query, (pages) => pages < size),
  );
}

function NoRuns({ filters }: { filters: Filters }) {
  const id = filters.search ?? filters.text ?? '';
  const { error } = useRead(id ? '/runs/{id}' : null, { id });
  if (error instanceof ApiError && error.takenBy)
    return (
      <Empty>
        The start with this ID was merged into <RunLink id={error.takenBy} />.
      </Empty>
    );
  if (!eachFilter(filters).length) return <Empty>No runs yet.</Empty>;
  return (
    <Empty>
      No runs match these filters. <a href={runsHref({})}>Show all runs</a>
    </Empty>
  );
}
