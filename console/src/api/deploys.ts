/** Checks and moves of open runs, which take several requests. */

import { OPEN_STATUSES } from '../lib/format/status';
import { queryOf } from '../lib/lists/filters';
import { change, read } from './client';
import type { RunSummary } from './types';

/** So many runs can move after one check. */
const MOVABLE_MAX = 10_000;
const PAGE_SIZE = 500;
/** Few enough that a node answers before the page gives up on it. */
const RUNS_PER_MOVE = 100;

export interface Target {
  name: string;
  version: number;
}

/** A run that stays on its version. */
export interface Staying {
  id: string;
  why: string;
}

export interface Check {
  /** Runs of other versions that the code fits. */
  fitting: RunSummary[];
  misfits: Staying[];
  /** The other versions that have open runs. */
  from: number[];
  replayed: number;
  /** What the options of the version would change, and the findings that keep no run from moving. */
  warnings: string[];
}

/**
 * The check names only the runs that do not fit. So the runs of the other versions are listed before it, and none is called fitting that
 * has started too late for it. Runs that undo their steps cannot move.
 */
export async function checkRuns(target: Target, others: number[], signal: AbortSignal): Promise<Check> {
  const runs: RunSummary[] = [];
  const status = OPEN_STATUSES.filter((status) => status !== 'undoing');
  for (const version of others) {
    let page_token: string | undefined;
    while (runs.length < MOVABLE_MAX) {
      const query = {
        ...queryOf({ workflow: target.name, version, status }),
        page_size: PAGE_SIZE,
        page_token,
      };
      const page = await read('/runs', query, signal);
      runs.push(...page.runs);
      page_token = page.next_page_token ?? undefined;
      if (!page_token) break;
    }
  }
  const misfits: Staying[] = [];
  let replayed = 0;
  const warnings = new Set<string>();
  let page_token: string | null | undefined;
  do {
    const page = await change('post', '/workflows/{name}/versions/{version}/check', target, { page_token });
    for (const { run_id, error, expected, got } of page.diverging) {
      misfits.push({ id: run_id, why: error ?? `The journal has ${expected}, but the code asks for ${got}` });
    }
    for (const { kind, owner, name, message, also_now } of page.unreadable_values) {
      const why = `${kind.replace('_', ' ')}${name ? ` ${name}` : ''}: ${message}`;
      if (kind === 'schedule_input') warnings.add(`${why} (${owner})`);
      else if (also_now) warnings.add(`${why} (also with the current code)`);
      else misfits.push({ id: owner, why });
    }
    for (const effect of Object.keys(page.option_effects)) warnings.add(effect);
    replayed += Number(page.replayed);
    page_token = page.next_page_token;
  } while (page_token && !signal.aborted);
  const unfit = new Map(misfits.map((misfit) => [misfit.id, misfit]));
  const from = [...new Set(runs.map((run) => run.version))];
  return {
    fitting: runs.filter(({ id }) => !unfit.has(id)),
    misfits: [...unfit.values()],
    from,
    replayed,
    warnings: [...warnings],
  };
}

/** Returns the runs that have not moved. Those that were quarantined for lack of fitting code continue with the new one. */
export async function moveRuns(target: Target, runs: RunSummary[]): Promise<Staying[]> {
  const staying: Staying[] = [];
  for (let start = 0; start < runs.length; start += RUNS_PER_MOVE) {
    const part = runs.slice(start, start + RUNS_PER_MOVE);
    const run_ids = part.map(({ id }) => id);
    const answer = await change('post', '/workflows/{name}/versions/{version}/move', target, { run_ids });
    for (const { run_id: id, moved, detail } of answer.runs) {
      const run = part.find((run) => run.id === id);
      if (!moved) staying.push({ id, why: detail ?? '' });
      else if (run?.diverged) await resumeIfStuck(id);
    }
  }
  return staying;
}

/** The run may have continued since the check, and a person may have paused it then. */
async function resumeIfStuck(id: string) {
  if ((await read('/runs/{id}', { id })).diverged) await change('post', '/runs/{id}/resume', { id });
}
