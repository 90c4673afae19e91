/** Reads a list of runs across the pages of the API. With filters, a page can be short or empty although the list goes on. */
import { read } from './client';
import { type Refresh, RUN_DETAILS } from './refresh';
import type { Params, RunList, RunSummary } from './types';

const PAGE_SIZE_MAX = 500;

/** A search for a text may read all runs, which is too much to repeat after every change. */
export function refreshFor({ text, search }: { text?: string; search?: string }): Refresh {
  return text || search ? { everyMs: RUN_DETAILS.everyMs } : RUN_DETAILS;
}

/**
 * Reads until it has `page_size` runs, the list ends, or `goOn` says no. Each run is there once, even if it has changed its place
 * meanwhile. The token of the result says whether the list goes on.
 */
export async function readRuns(
  query: Params<'get', '/runs'>,
  goOn: (pages: number) => boolean,
): Promise<RunList> {
  const wanted = query.page_size ?? PAGE_SIZE_MAX;
  const runs = new Map<string, RunSummary>();
  let page_token: string | undefined;
  for (let pages = 1; ; pages++) {
    const page_size = Math.min(PAGE_SIZE_MAX, wanted - runs.size);
    const page = await read('/runs', { ...query, page_size, page_token });
    for (const run of page.runs) if (!runs.has(run.id)) runs.set(run.id, run);
    page_token = page.next_page_token ?? undefined;
    if (!page_token || runs.size >= wanted || !goOn(pages)) return { ...page, runs: [...runs.values()] };
  }
}
