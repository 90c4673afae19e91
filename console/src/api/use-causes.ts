/** The current causes of errors and those that have just healed. They are read together, so that a row turns green without a gap. */
import { effect } from '@preact/signals';
import { useEffect, useMemo } from 'preact/hooks';
import { type Cause, currentCauses, type Healed, HealingWatch } from '../lib/cluster/causes';
import { CachedRead } from './cached-read';
import { read } from './client';
import { sessionState } from './session';
import type { Params, RunSummary } from './types';
import type { Reading } from './use-read';

export const CAUSES_SHOWN = 5;
/** No event says that an attempt has failed. */
export const FAILURES_INTERVAL_MS = 2_000;
/** A node may answer with a short or empty page and a token for the next. */
const PAGES_MAX = 10;

export interface Causes {
  current: Cause[];
  healed: Healed[];
  /** Whether the node has looked at all runs. */
  isComplete: boolean;
}

/** Outlives the page, because people look at the runs of a cause and then come back. */
let watch: HealingWatch;
effect(() => {
  sessionState.value; // Another user may not be permitted to see the same errors.
  watch = new HealingWatch(listRuns);
});

export function useCauses(): Reading<Causes> {
  const cached = useMemo(() => new CachedRead(readCauses), []);
  useEffect(() => cached.use({ everyMs: FAILURES_INTERVAL_MS }), []);
  const { data, error } = cached.state.value;
  return { data, error, refresh: () => cached.refresh() };
}

async function readCauses(): Promise<Causes> {
  const report = await read('/errors', {});
  const current = currentCauses(report);
  const healed = await watch.update(current, CAUSES_SHOWN, Date.now());
  return { current, healed, isComplete: report.complete };
}

async function listRuns(query: Params<'get', '/runs'>, max: number): Promise<RunSummary[]> {
  const runs = [];
  let page_token: string | undefined;
  for (let pages = 0; pages < PAGES_MAX && runs.length < max; pages++) {
    const page = await read('/runs', { ...query, page_size: max, page_token });
    runs.push(...page.runs);
    page_token = page.next_page_token ?? undefined;
    if (!page_token) break;
  }
  return runs;
}
