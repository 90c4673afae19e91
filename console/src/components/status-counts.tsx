/** Links to the runs of each status, with how many of them match the other filters. */
import { refreshFor } from '../api/run-pages';
import type { Answer } from '../api/types';
import { useRead } from '../api/use-read';
import {
  ENDED_STATUSES,
  OPEN_STATUSES,
  type ShownStatus,
  STUCK_STATUSES,
  statusStyle,
} from '../lib/format/status';
import { formatNumber, sum } from '../lib/format/text';
import { type Filters, queryOf, runsHref } from '../lib/lists/filters';
import { Icon } from './badge';

type Counts = Answer<'get', '/run-counts'>;
type Count = Counts['total'];
type Choice = ShownStatus | 'all' | 'stuck';

/** These are always there and come first, so that they keep their places. The others are there if they have runs. */
const COMMON: Choice[] = ['all', 'retrying', 'stuck', 'failed', 'completed', 'waiting', 'running', 'ready'];
const CHOICES = [...new Set([...COMMON, ...OPEN_STATUSES, ...ENDED_STATUSES])];
const EXACT_MAX = 1_000;

export function useCounts(filters: Filters) {
  return useRead('/run-counts', queryOf(filters), refreshFor(filters)).data;
}

/** `734`, or `1,000+` if the cluster has stopped counting. */
export function formatCount({ count, exact }: Count): string {
  return exact ? formatNumber(count) : `${formatNumber(Math.min(count, EXACT_MAX))}+`;
}

export function StatusCounts({ filters: { status = [], activity, ...others } }: { filters: Filters }) {
  const counts = useCounts(others);
  const chosen = [status, activity ?? []].flat();
  return (
    <nav class="status-counts" aria-label="Run status">
      {CHOICES.map((choice) => {
        const count = counts && countOf(counts, choice);
        const isCurrent = choice === 'all' ? !chosen.length : chosen.includes(choice);
        if (!COMMON.includes(choice) && !count?.count && !isCurrent) return null;
        const style = choice === 'all' || choice === 'stuck' ? undefined : statusStyle(choice);
        const filter = choice === 'retrying' ? { activity: choice } : choice !== 'all' && { status: choice };
        return (
          <a
            key={choice}
            class={`tone-${style?.tone ?? 'neutral'}${count?.count === 0 && count.exact ? ' none' : ''}`}
            href={runsHref({ ...others, ...filter })}
            aria-current={isCurrent}
          >
            {style && <Icon name={style.icon} />}
            {style?.label ?? choice} <strong>{count && formatCount(count)}</strong>
          </a>
        );
      })}
    </nav>
  );
}

function countOf({ total, retrying, by_status }: Counts, choice: Choice): Count {
  if (choice === 'all') return total;
  if (choice === 'retrying') return retrying;
  const parts = (choice === 'stuck' ? STUCK_STATUSES : [choice]).flatMap((status) => by_status[status] ?? []);
  return { count: sum(parts.map((part) => part.count)), exact: parts.every((part) => part.exact) };
}
