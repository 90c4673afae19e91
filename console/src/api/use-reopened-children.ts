/** The child runs that had completed, and undo their steps or have undone them. The journal of their parent does not say this. */
import { queryOf } from '../lib/lists/filters';
import { reopenedChildren, STATUSES_OF_UNDO } from '../lib/timeline/undone';
import { RUN_DETAILS } from './refresh';
import { readRuns } from './run-pages';
import type { JournalRow, Status } from './types';
import { useRead } from './use-read';

/** The timeline covers about as many. */
const CHILDREN_MAX = 5_000;
const PAGES_MAX = 20;

export function useReopenedChildren(parent: string, rows: JournalRow[]): Map<number, Status> {
  const hasChildren = rows.some(({ intents }) => intents.some(({ kind }) => kind === 'child'));
  const query = {
    ...queryOf({ status: STATUSES_OF_UNDO }),
    parent,
    fields: 'id,status,started',
    page_size: CHILDREN_MAX,
  };
  const load = () => readRuns(query, (pages) => pages < PAGES_MAX);
  const children = useRead(hasChildren ? '/runs' : null, query, RUN_DETAILS, load).data?.runs;
  return reopenedChildren(rows, children ?? []);
}
