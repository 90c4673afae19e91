/** What needs attention: pending approvals and stuck runs. */
import type { ComponentChildren } from 'preact';
import type { ClusterEvent } from '../api/events';
import { isLeaderChange, isRunChange, isWaitChange, RUN_DETAILS } from '../api/refresh';
import type { OpenStatus, Overview, RunSummary } from '../api/types';
import { type Reading, useRead } from '../api/use-read';
import { type BadgeStyle, STUCK_STATUSES, statusStyle } from '../lib/format/status';
import { capitalize, listOf, plural, sum, toNumber } from '../lib/format/text';
import { Badge } from './badge';
import { RunLink } from './run-table';

const APPROVALS_MAX = 100;
const STUCK_MAX = 50;
const INTERVAL_MS = 15_000;

/** Every page reads this for its menu, and so learns when the cluster has no leader. */
export function useOverview(everyMs = INTERVAL_MS) {
  const on = (event: ClusterEvent) => isRunChange(event) || isLeaderChange(event);
  return useRead('/overview', {}, { on, everyMs });
}

/** The oldest pending approvals of all runs, or of this one. */
export function useApprovals(run?: string) {
  return useRead('/waits', { run, page_size: APPROVALS_MAX }, { on: isWaitChange, everyMs: INTERVAL_MS });
}

/** Stuck runs: quarantined ones first, then paused ones. */
export function useStuckRuns(): Reading<RunSummary[]> {
  const useRuns = (status: OpenStatus) =>
    useRead('/runs', { status: [status], page_size: STUCK_MAX, explain: true }, RUN_DETAILS);
  const [quarantined, paused] = [useRuns('quarantined'), useRuns('paused')];
  return {
    data: quarantined.data && paused.data && [...quarantined.data.runs, ...paused.data.runs],
    error: quarantined.error ?? paused.error,
    refresh: () => {
      quarantined.refresh();
      paused.refresh();
    },
  };
}

export function stuckRuns(overview: Overview | undefined): number {
  return sum(STUCK_STATUSES.map((status) => toNumber(overview?.open_runs[status])));
}

export interface Attention {
  /** For a badge: `3`, or `99+`. */
  count: string;
  /** `2 pending approvals and 1 stuck run need attention`. Empty if nothing does. */
  summary: string;
  isKnown: boolean;
}

export function useAttention(): Attention {
  const [overview, approvals] = [useOverview().data, useApprovals().data];
  const stuck = stuckRuns(overview);
  const pending = approvals?.waits.length ?? 0;
  const all = stuck + pending;
  const parts = [];
  if (pending) parts.push(plural(pending, 'pending approval'));
  if (stuck) parts.push(plural(stuck, 'stuck run'));
  return {
    count: approvals?.next_page_token || all > 99 ? '99+' : String(all),
    summary: all ? `${listOf(parts)} ${all === 1 ? 'needs' : 'need'} attention` : '',
    isKnown: overview !== undefined && approvals !== undefined,
  };
}

interface ItemProps {
  badge: Pick<BadgeStyle, 'icon' | 'label'>;
  name: ComponentChildren;
  detail: ComponentChildren;
  /** On the right: the age or the possible actions. */
  children?: ComponentChildren;
}

/** A stuck run and the reason for it. */
export function StuckRun({ run, children }: { run: RunSummary; children?: ComponentChildren }) {
  return (
    <AttentionItem
      badge={statusStyle(run.status)}
      name={<RunLink id={run.id} />}
      detail={capitalize(run.sentence ?? '')}
    >
      {children}
    </AttentionItem>
  );
}

/** One line in a list of what needs attention. */
export function AttentionItem({ badge: { icon, label }, name, detail, children }: ItemProps) {
  return (
    <li>
      <Badge icon={icon} label={label} tone="attention" />
      <span class="item-text clamped">
        {name} <span class="detail">{detail}</span>
      </span>
      {children}
    </li>
  );
}
