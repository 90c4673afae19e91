import { expect, test } from 'vitest';
import { keepInPlace } from './stable-rows';

test('rows under the pointer keep their places and show their latest data', () => {
  const shown = [
    { id: 'b', state: 1 },
    { id: 'a', state: 1 },
  ];
  const latest = [
    { id: 'c', state: 1 },
    { id: 'b', state: 2 },
  ];
  const rows = [
    { id: 'b', state: 2 },
    { id: 'a', state: 1 },
  ];
  expect(keepInPlace(shown, latest)).toEqual({ rows, hidden: 1 });
});
