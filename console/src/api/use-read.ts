/** Data from the API for a component, kept up to date. */
import { useEffect, useMemo } from 'preact/hooks';
import { pathWith } from '../lib/links/base-path';
import { cachedRead } from './cached-read';
import type { Refresh } from './refresh';
import type { Answer, Params, PathOf } from './types';

export interface Reading<T> {
  /** `undefined` until the first answer. */
  data: T | undefined;
  error: Error | undefined;
  refresh: () => void;
}

/** Without a path, nothing is read. */
export function useRead<P extends PathOf<'get'>>(
  path: P | null,
  params: Params<'get', P>,
  refresh: Refresh = {},
  load?: () => Promise<Answer<'get', P>>,
): Reading<Answer<'get', P>> {
  const key = path && pathWith(path, params);
  const cached = useMemo(() => path && cachedRead(path, params, load), [key]);
  useEffect(() => cached?.use(refresh), [cached]);
  const state = cached?.state.value;
  return { data: state?.data, error: state?.error, refresh: () => cached?.refresh() };
}
