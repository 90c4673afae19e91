import { expect, test } from 'vitest';
import { numberProblem } from './typed-number';

const fixesOf = (text: string) => numberProblem(text, 'number')?.fixes;

test('a number as JSON has it is accepted, also with spaces around it', () => {
  for (const text of ['', '0', '-12.50', '1e9', '1.250', ' 42 '])
    expect(numberProblem(text, 'number')).toBeNull();
});

test('a decimal comma is refused with the number that is meant', () => {
  expect(numberProblem('12,50', 'number')?.message).toMatch(/^Write 12\.50: /);
  expect(fixesOf('-0,125')).toEqual(['-0.125']);
});

test('separators of thousands and leading zeros are refused with the number that is meant', () => {
  for (const text of ['1.250,50', '1,250.50', '1 250,50', '1\u00a0250,50', "1'250.50", '01250.50'])
    expect(fixesOf(text), text).toEqual(['1250.50']);
});

test('a comma that can have two meanings gets both', () => {
  expect(fixesOf('1,250')).toEqual(['1.250', '1250']);
});

test('a field for a whole number proposes no decimals', () => {
  expect(numberProblem('1,250', 'integer')?.fixes).toEqual(['1250']);
  expect(numberProblem('12,50', 'integer')).toEqual({
    message: 'Enter a whole number, such as 42.',
    fixes: [],
  });
});

test('any other text gets an example', () => {
  for (const text of ['twelve', '12 €', '1,2,3', ' '])
    expect(numberProblem(text, 'number')?.message).toBe('Enter a number, such as 42 or 19.95.');
});
