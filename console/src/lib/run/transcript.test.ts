import { expect, test } from 'vitest';
import type { Batch } from '../../api/types';
import { EMPTY_TRANSCRIPT, passagesOf, withBatches } from './transcript';

let position = 0;

function batch(entry: number | null, pieces: unknown, more: Partial<Batch> = {}): Batch {
  const step = entry === null ? null : 'answer';
  return {
    position: String(++position),
    at: '2026-03-01T09:30:00Z',
    entry,
    step,
    retry: false,
    pieces,
    ...more,
  };
}

/** The batches arrive one by one. */
const transcriptOf = (batches: Batch[]) =>
  batches.reduce((known, next) => withBatches(known, [next]), EMPTY_TRANSCRIPT);
const partsOf = (batches: Batch[]) =>
  passagesOf(transcriptOf(batches)).map(({ parts }) => parts.map(({ value }) => value));

test('strings are joined to running text, and other values stand between them', () => {
  const batches = [batch(0, ['Once ', 'upon']), batch(0, [' a time', { tokens: 3 }, null, 'The end'])];
  expect(partsOf(batches)).toEqual([['Once upon a time', { tokens: 3 }, null, 'The end']]);
});

test('the pieces of parallel steps do not mix', () => {
  expect(partsOf([batch(0, ['a']), batch(1, ['x']), batch(0, ['b']), batch(1, ['y'])])).toEqual([
    ['ab'],
    ['xy'],
  ]);
});

test('what the function emits after a step stands below that step', () => {
  const batches = [batch(null, ['a']), batch(null, ['b']), batch(0, ['x']), batch(null, ['c'])];
  expect(partsOf(batches)).toEqual([['ab'], ['x'], ['c']]);
});

test('a repeated attempt removes only the earlier pieces of its own step', () => {
  const batches = [
    batch(0, ['old']),
    batch(1, ['other']),
    batch(0, ['new'], { retry: true }),
    batch(0, ['er']),
  ];
  expect(partsOf(batches)).toEqual([['other'], ['newer']]);
  expect(passagesOf(transcriptOf(batches)).map(({ isRepeated }) => isRepeated)).toEqual([false, true]);
});

test('a repeated undo leaves the pieces of the step that it undoes', () => {
  const undo = { step: 'take-back' };
  const batches = [batch(0, ['done']), batch(0, ['old'], undo), batch(0, ['new'], { ...undo, retry: true })];
  expect(partsOf(batches)).toEqual([['done'], ['new']]);
});

test('a batch that is still encoded is one value', () => {
  expect(partsOf([batch(0, { $base64: 'AGE=' })])).toEqual([[{ $base64: 'AGE=' }]]);
});

test('only the newest text, values and steps are kept', () => {
  const texts = [...'abc'].map((letter) => batch(0, [letter.repeat(90_000)]));
  expect(transcriptOf(texts.slice(1)).isCut).toBe(false);
  expect(transcriptOf(texts).isCut).toBe(true);
  expect(partsOf(texts)).toEqual([['b'.repeat(90_000) + 'c'.repeat(90_000)]]);
  const numbers = Array.from({ length: 2_000 }, (_, index) => index);
  expect(partsOf([batch(0, numbers)])).toEqual([numbers.slice(-500)]);
  const steps = numbers.slice(0, 150);
  expect(partsOf(steps.map((entry) => batch(entry, [entry]))).flat()).toEqual(steps.slice(-100));
});

test('the newest piece is kept, however large it is', () => {
  expect(partsOf([batch(0, ['a']), batch(0, ['b'.repeat(250_000)])])).toEqual([['b'.repeat(250_000)]]);
});
