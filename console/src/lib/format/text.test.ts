import { expect, test } from 'vitest';
import { formatNumber, formatSize, listOf, plural } from './text';

test('numbers and lists are written as people write them', () => {
  expect(formatNumber('1234567')).toBe('1,234,567');
  expect([plural(1, 'run'), plural('2', 'entry', 'entries')]).toEqual(['1 run', '2 entries']);
  expect([listOf([]), listOf(['a']), listOf(['a', 'b', 'c'])]).toEqual(['', 'a', 'a, b and c']);
});

test('a size has the largest unit that fits', () => {
  expect(['0', '1023', '1024', '1572864'].map(formatSize)).toEqual(['0 B', '1023 B', '1 KiB', '1.5 MiB']);
});
