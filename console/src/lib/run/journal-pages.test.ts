import { expect, test } from 'vitest';
import type { JournalRow } from '../../api/types';
import { type Range, type Rows, withNewRows } from './journal-pages';

const PAGE = 1_000;
const NOTHING: Rows = { rows: [], isCut: false };

/** Answers as a node does. */
function journalOf(length: number, foldAt = -1) {
  const row = (_: unknown, seq: number) => ({ seq, intents: seq === foldAt ? [{ kind: 'fold' }] : [] });
  const rows = Array.from({ length }, row) as JournalRow[];
  return async (range: Range) => {
    if ('from' in range) {
      const end = range.from + PAGE;
      return { rows: rows.slice(range.from, end), next: end < length ? end : null, previous: null };
    }
    const end = 'before' in range ? range.before : length;
    const start = Math.max(0, end - PAGE);
    return { rows: rows.slice(start, end), next: null, previous: start || null };
  };
}

const summaryOf = ({ rows, isCut }: Rows) => [rows[0]?.seq, rows.at(-1)?.seq, rows.length, isCut];

test('a long journal is read from its end, and new rows displace the oldest ones', async () => {
  const first = await withNewRows(NOTHING, 5_000, journalOf(12_345));
  expect(summaryOf(first)).toEqual([7_345, 12_344, 5_000, true]);
  const later = await withNewRows(first, 5_000, journalOf(14_000));
  expect(summaryOf(later)).toEqual([9_000, 13_999, 5_000, true]);
});

test('a journal is whole until it outgrows the limit', async () => {
  const first = await withNewRows(NOTHING, 5_000, journalOf(5_000));
  expect(summaryOf(first)).toEqual([0, 4_999, 5_000, false]);
  expect(summaryOf(await withNewRows(first, 5_000, journalOf(5_001)))).toEqual([1, 5_000, 5_000, true]);
});

test('a fold leaves no earlier rows', async () => {
  const first = await withNewRows(NOTHING, 5_000, journalOf(6_000));
  const folded = await withNewRows(first, 5_000, journalOf(6_010, 6_005));
  expect(summaryOf(folded)).toEqual([6_005, 6_009, 5, false]);
});

test('known rows are dropped if an entity has deleted those after them', async () => {
  const known = await withNewRows(NOTHING, 5_000, journalOf(10));
  const cut = () => journalOf(80)({ from: 50 });
  expect(summaryOf(await withNewRows(known, 5_000, cut))).toEqual([50, 79, 30, false]);
});
