/**
 * A read that all parts of the page share.
 *
 * It runs when a component begins to use it, and again when an event says that the data may have changed. The last data stays visible
 * during a new read, and when a component comes back to it.
 */
import { signal } from '@preact/signals';
import { pathWith } from '../lib/links/base-path';
import { hasNoLeader, isTemporary, read } from './client';
import { type ClusterEvent, onEvent } from './events';
import type { Refresh } from './refresh';
import type { Answer, Params, PathOf } from './types';

const MIN_INTERVAL_MS = 700;
/** Between an event and the read, so that a burst of events causes one read. */
const GATHER_MS = 60;
const CACHED_MAX = 60;

export class CachedRead<T> {
  readonly state = signal<{ data?: T; error?: Error }>({});
  private readonly users = new Set<Refresh>();
  private timer: ReturnType<typeof setTimeout> | undefined;
  private startedAt = 0;
  private isReading = false;
  /** Whether the data may have changed since the current read started. */
  private isStale = false;
  private stopListening = () => {};

  constructor(private readonly load: () => Promise<T>) {}

  get isUsed() {
    return this.users.size > 0;
  }

  /** Keeps the data up to date until the returned function is called. */
  use(refresh: Refresh): () => void {
    const isFirst = !this.isUsed;
    this.users.add(refresh);
    if (isFirst) {
      this.stopListening = onEvent((event) => this.receive(event));
      this.refresh();
    }
    return () => {
      this.users.delete(refresh);
      if (this.isUsed) return;
      this.stopListening();
      clearTimeout(this.timer);
    };
  }

  /** Reads the data again soon. */
  refresh() {
    this.isStale = true;
    if (this.isReading) return;
    clearTimeout(this.timer);
    const gather = this.startedAt ? GATHER_MS : 0;
    const delay = Math.max(gather, this.startedAt + MIN_INTERVAL_MS - Date.now());
    this.timer = setTimeout(() => this.run(), delay);
  }

  private receive(event: ClusterEvent) {
    if (event.type === 'reset' || [...this.users].some((user) => user.on?.(event))) this.refresh();
  }

  private async run() {
    [this.isReading, this.isStale, this.startedAt] = [true, false, Date.now()];
    try {
      this.state.value = { data: await this.load() };
      if (hasNoLeader.value) this.isStale = true;
    } catch (caught) {
      const error = caught as Error;
      this.state.value = { ...this.state.value, error };
      // Other errors stay until something changes.
      if (isTemporary(error)) this.isStale = true;
    }
    this.isReading = false;
    if (!this.isUsed) return;
    const intervalMs = Math.min(...[...this.users].map((user) => user.everyMs ?? Number.POSITIVE_INFINITY));
    if (this.isStale) this.refresh();
    else if (Number.isFinite(intervalMs)) this.timer = setTimeout(() => this.refresh(), intervalMs);
  }
}

const cache = new Map<string, CachedRead<unknown>>();

/** `load` is for answers that take several requests. */
export function cachedRead<P extends PathOf<'get'>>(
  path: P,
  params: Params<'get', P>,
  load = () => read(path, params),
) {
  const key = pathWith(path, params);
  const found = cache.get(key) ?? new CachedRead<unknown>(load);
  // The map is in the order of last use.
  cache.delete(key);
  cache.set(key, found);
  const oldest = [...cache].find(([, other]) => !other.isUsed && other !== found);
  if (cache.size > CACHED_MAX && oldest) cache.delete(oldest[0]);
  return found as CachedRead<Answer<'get', P>>;
}

/** Reads everything on the page again, after a change that no event announces. */
export function refreshReads() {
  for (const cached of cache.values()) if (cached.isUsed) cached.refresh();
}

/** Drops what the page remembers of runs that were deleted, so that the Back button shows nothing of them. */
export function forgetRuns(ids: string[]) {
  const paths = ids.map((id) => pathWith('/runs/{id}', { id }));
  const isAboutOne = (key: string) =>
    paths.some((path) => key.split('?')[0] === path || key.startsWith(`${path}/`));
  for (const [key, cached] of cache) if (!cached.isUsed || isAboutOne(key)) cache.delete(key);
}

/** Another user may not be permitted to see the same data. */
export function forgetReads() {
  cache.clear();
}
