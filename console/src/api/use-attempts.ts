/** The failed attempts that the cluster has stored for an operation of a run. */
import { useEffect, useMemo } from 'preact/hooks';
import type { FailedAttempt } from '../lib/attempt-rows';
import { CachedRead } from './cached-read';
import { read } from './client';
import { isAbout } from './refresh';
import type { Params, Run } from './types';
import type { Reading } from './use-read';

/** The items of a map have the entries after that of the map. */
export function useAttempts({ id, generation }: Run, entry: number, items = 0): Reading<FailedAttempt[]> {
  const cached = useMemo(() => {
    const isOwn = (attempt: FailedAttempt) => attempt.entry >= entry && attempt.entry <= entry + items;
    const params = { id, generation, ...(!items && { entry }) };
    return new CachedRead(async () => (await readAll(params)).filter(isOwn));
  }, [id, generation, entry, items]);
  useEffect(() => cached.use({ on: isAbout(id) }), [cached]);
  const { data, error } = cached.state.value;
  return { data, error, refresh: () => cached.refresh() };
}

async function readAll(params: Params<'get', '/runs/{id}/attempts'>): Promise<FailedAttempt[]> {
  const { attempts, next_page_token: page_token } = await read('/runs/{id}/attempts', params);
  return page_token ? [...attempts, ...(await readAll({ ...params, page_token }))] : attempts;
}
