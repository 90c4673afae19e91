/** The final failures of a run with so many items, steps or children that they are hard to find. */
import { failureText } from '../format/text';
import { type FailedItem, LANES_MAX, type Lane } from '../timeline/timeline';
import type { FailedAttempt } from './attempt-rows';

export interface Failure {
  lane: Lane;
  /** For a map, the position of the item, from 0. */
  item?: number;
  error: string;
}

export function failuresOf(lanes: Lane[], attempts: FailedAttempt[]): Failure[] {
  return lanes.flatMap((lane): Failure[] => {
    if (lane.items) {
      const items = failedItems(lane, attempts).sort((a, b) => a.entry - b.entry);
      return items.map(({ entry, error }) => ({ lane, item: entry - lane.entry - 1, error }));
    }
    return lanes.length > LANES_MAX && lane.outcome === 'failed' ? [{ lane, error: lane.error ?? '' }] : [];
  });
}

/** The journal gets the outcomes of items in groups. Until then, only their last attempts say that no other one is planned. */
export function lacksFailedItems({ items, failedItems }: Lane): boolean {
  return !!items && items.failed > failedItems.length;
}

function failedItems(lane: Lane, attempts: FailedAttempt[]): FailedItem[] {
  const isItem = ({ entry, kind }: FailedAttempt) =>
    kind !== 'undo' && entry > lane.entry && entry <= lane.entry + (lane.items?.all ?? 0);
  const last = new Map(attempts.filter(isItem).map((attempt) => [attempt.entry, attempt]));
  for (const { entry } of lane.failedItems) last.delete(entry);
  const final = lacksFailedItems(lane) ? [...last.values()].filter(({ wait_ms }) => wait_ms === null) : [];
  return [
    ...lane.failedItems,
    ...final.map((attempt) => ({ entry: attempt.entry, error: failureText(attempt) })),
  ];
}
