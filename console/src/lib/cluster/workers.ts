/** Adds up workers and queues over all partitions, which share the capacity of each worker. */

import type { Queue, Worker } from '../../api/types';
import { formatNumber, plural, toNumber } from '../format/text';

const TENANTS_SHOWN = 5;

/** One entry for each process, with the worst status and the oldest heartbeat of its sessions. */
export function joinWorkers(sessions: Worker[]): Worker[] {
  return joinBy(sessions, 'process', (a, b) => ({
    ...a,
    connected: a.connected && b.connected,
    leaving: a.leaving || b.leaving,
    stalled: a.stalled || b.stalled,
    failing: a.failing || b.failing,
    failing_steps: [...new Set([a, b].flatMap((session) => session.failing_steps))],
    last_beat: earlier(a.last_beat, b.last_beat),
    attempts: addKnown(a.attempts, b.attempts),
    holding: a.holding + b.holding,
    holds: [...a.holds, ...b.holds],
  }));
}

/** One entry for each queue, first those in which work waits. Its workers and their capacity count once. */
export function joinQueues(parts: Queue[]): Queue[] {
  const add = (a: string, b: string) => String(toNumber(a) + toNumber(b));
  return joinBy(parts, 'name', (a, b) => ({
    ...(b.workers > a.workers ? b : a),
    depth: add(a.depth, b.depth),
    largest_tenants: [a, b].flatMap((part) => part.largest_tenants),
    local_steps: add(a.local_steps, b.local_steps),
    steps_at_limits: add(a.steps_at_limits, b.steps_at_limits),
    places_in_use: a.places_in_use && b.places_in_use ? add(a.places_in_use, b.places_in_use) : null,
    oldest_ready: earlier(a.oldest_ready, b.oldest_ready),
  })).sort((a, b) => Number(b.depth !== '0') - Number(a.depth !== '0'));
}

export function largestTenants({ largest_tenants }: Queue): { tenant: string; depth: number }[] {
  const parts = largest_tenants.map(({ tenant, depth }) => ({ tenant, depth: toNumber(depth) }));
  const tenants = joinBy(parts, 'tenant', (a, b) => ({ ...a, depth: a.depth + b.depth }));
  return tenants.sort((a, b) => b.depth - a.depth).slice(0, TENANTS_SHOWN);
}

/** Whether work waits because all workers of the queue are at their capacity. */
export function isFull({
  depth,
  capacity,
  places_in_use,
  workers,
  workers_without_capacity,
}: Queue): boolean {
  const hasNoRoom =
    !workers_without_capacity && !!places_in_use && toNumber(places_in_use) >= toNumber(capacity);
  return workers > 0 && hasNoRoom && toNumber(depth) > 0;
}

/** Slots bound all attempts of a worker only if it has no runs of its own. */
export function capacityOfWorker({ capacity, slots, workflows }: Worker): string {
  if (capacity) return formatNumber(capacity);
  return workflows.length ? 'not set' : plural(slots, 'slot');
}

export function capacityOfQueue({ capacity, workers, workers_without_capacity: others }: Queue): string {
  if (workers && !toNumber(capacity)) return 'not set';
  return formatNumber(capacity) + (others ? `, and ${plural(others, 'worker')} without` : '');
}

function joinBy<T>(parts: T[], key: keyof T, join: (a: T, b: T) => T): T[] {
  const joined = new Map<unknown, T>();
  for (const part of parts) {
    const known = joined.get(part[key]);
    joined.set(part[key], known ? join(known, part) : part);
  }
  return [...joined.values()];
}

function addKnown(a?: number | null, b?: number | null): number | null {
  return typeof a === 'number' && typeof b === 'number' ? a + b : null;
}

function earlier(a?: string | null, b?: string | null): string | null {
  if (!a || !b) return a ?? b ?? null;
  return Date.parse(a) < Date.parse(b) ? a : b;
}
