import { expect, test } from 'vitest';
import { NO_SELECTION, type Selection, toggled } from './selection';

const ROWS = ['a', 'b', 'c', 'd', 'e'];
const click = (selection: Selection, id: string) => toggled(selection, ROWS, id, { shiftKey: false });
const shiftClick = (selection: Selection, id: string) => toggled(selection, ROWS, id, { shiftKey: true });

test('Shift selects or clears the rows since the last click, in either direction', () => {
  const range = shiftClick(click(NO_SELECTION, 'e'), 'b');
  expect([...range.ids]).toEqual(['b', 'c', 'd', 'e']);
  expect([...shiftClick(range, 'd').ids]).toEqual(['e']);
});

test('Shift selects one row if the last click was on none of the rows', () => {
  expect([...shiftClick(NO_SELECTION, 'c').ids]).toEqual(['c']);
  expect([...shiftClick({ ids: new Set(), anchor: 'gone' }, 'c').ids]).toEqual(['c']);
});

test('a row that is cleared ends the selection of runs that are not shown', () => {
  const rest = click({ ids: new Set(['a']), isAllMatching: true }, 'b');
  expect(rest).toEqual({ ids: new Set(['a', 'c', 'd', 'e']), anchor: 'b' });
});
