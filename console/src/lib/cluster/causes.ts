/** Which causes of errors the first page shows, and which of them have healed. */
import type { ErrorReport, Params, RunSummary } from '../../api/types';
import { OPEN_STATUSES } from '../format/status';
import { queryOf } from '../lists/filters';

/** A cause that runs have now. */
export type Cause = ErrorReport['errors'][number] & { cause: string };

/** An error that begins so soon after a build has arrived is said to have come with it. */
const WITH_BUILD_MS = 15 * 60_000;
const HEALED_FOR_MS = 60_000;
/** A cause that was last seen longer ago may have healed at any time since. */
const REMEMBERED_FOR_MS = 10 * 60_000;
/** So many runs of a cause are followed. They are looked for among four times as many. */
const FOLLOWED_MAX = 500;

export function isMarked({ mark }: Pick<Cause, 'mark'>): boolean {
  return mark !== 'none';
}

export function beganWithBuild({ first, build_arrived }: Pick<Cause, 'first' | 'build_arrived'>): boolean {
  return !!build_arrived && Date.parse(first) - Date.parse(build_arrived) < WITH_BUILD_MS;
}

/**
 * The causes that are left to repair. Those that are retried come first, then those with stuck runs or dead letters. Otherwise the order
 * stays: most runs first.
 */
export function currentCauses({ errors }: ErrorReport): Cause[] {
  const urgency = ({ retrying, open, dead_letters }: Cause) => (retrying ? 2 : open || dead_letters ? 1 : 0);
  return errors
    .filter((error): error is Cause => !!error.cause && !isMarked(error))
    .sort((a, b) => urgency(b) - urgency(a));
}

export interface Healed {
  cause: Cause;
  continued: number;
  /** Paused, cancelled or failed instead. */
  stopped: number;
  /** Whether more runs may have continued. */
  isPartial: boolean;
}

interface Followed {
  /** As it was last seen with open runs. */
  cause: Cause;
  seenAt: number;
  open: number;
  /** Its runs at the last two times that others joined them. Earlier ones may have left long before the cause ends. */
  lists: RunSummary[][];
  /** When runs last left it. */
  leftAt?: number;
}

type ListRuns = (query: Params<'get', '/runs'>, max: number) => Promise<RunSummary[]>;

/** A cause also disappears if its runs are cancelled. So this remembers the runs of each cause, and looks at what became of them. */
export class HealingWatch {
  private readonly followed = new Map<string, Followed>();

  constructor(private readonly listRuns: ListRuns) {}

  /** Follows the first `shown` of the current causes, and returns those that have healed in the last minute. */
  async update(causes: Cause[], shown: number, nowMs: number): Promise<Healed[]> {
    const healed = [];
    for (const [key, followed] of this.followed) {
      const current = causes.find(({ cause }) => cause === key);
      const open = current?.open ?? 0;
      if (open < followed.open) followed.leftAt = nowMs;
      const isShown = nowMs - (followed.leftAt ?? 0) < HEALED_FOR_MS;
      // The runs of an earlier outage say nothing about the next one.
      const isOver = open ? !followed.open : !isShown;
      if (isOver || nowMs - followed.seenAt > REMEMBERED_FOR_MS) this.followed.delete(key);
      else if (isShown && !current?.retrying) healed.push(await this.outcomeOf(followed));
      followed.open = open;
    }
    for (const cause of causes.slice(0, shown)) if (cause.open) await this.follow(cause, nowMs);
    return healed.filter(({ continued, stopped }) => continued > stopped);
  }

  private async follow(cause: Cause, nowMs: number) {
    const known = this.followed.get(cause.cause);
    if (known?.cause.last === cause.last) {
      known.seenAt = nowMs;
      return;
    }
    const query = { ...queryOf({ cause: cause.cause, status: OPEN_STATUSES }), fields: 'id,started' };
    const runs = await this.listRuns(query, FOLLOWED_MAX);
    const earlier = known?.lists ?? [];
    const ids = idsOf(earlier);
    const lists = runs.every((run) => ids.has(run.id)) ? earlier : [...earlier.slice(-1), runs];
    this.followed.set(cause.cause, { cause, seenAt: nowMs, open: cause.open, lists });
  }

  private async outcomeOf({ cause, lists }: Followed): Promise<Healed> {
    const ids = idsOf(lists);
    const starts = lists.flat().map((run) => Date.parse(run.started));
    if (!ids.size) return { cause, continued: 0, stopped: 0, isPartial: true };
    const query = {
      workflow: cause.workflow,
      started_after: new Date(Math.min(...starts)).toISOString(),
      started_before: new Date(Math.max(...starts) + 1).toISOString(),
      fields: 'id,status,error',
    };
    const found = (await this.listRuns(query, 4 * FOLLOWED_MAX)).filter((run) => ids.has(run.id));
    // A run that waits for a worker has not yet shown what it does next.
    const decided = found.filter((run) => run.status !== 'ready');
    const continued = decided.filter((run) => hasContinued(run, cause)).length;
    const isPartial = decided.length < ids.size || ids.size >= FOLLOWED_MAX;
    return { cause, continued, stopped: decided.length - continued, isPartial };
  }
}

function idsOf(lists: RunSummary[][]): Set<string> {
  return new Set(lists.flat().map((run) => run.id));
}

/** Another error of the same step is no progress. */
function hasContinued({ status, error }: RunSummary, { step }: Cause): boolean {
  return ['running', 'waiting', 'completed'].includes(status) && (!error || error.step !== step);
}
