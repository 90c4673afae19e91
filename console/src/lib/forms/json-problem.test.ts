import { expect, test } from 'vitest';
import { jsonProblem } from './json-problem';

test('valid JSON has no problem, whatever its strings contain', () => {
  for (const text of ['', '[12,50]', '{"a": ",}", "b": "ada\'s"}']) expect(jsonProblem(text)).toBe('');
});

test('a trailing comma is named, with its line', () => {
  expect(jsonProblem('{"a": 1,}')).toBe('Invalid JSON: Remove the comma before }.');
  expect(jsonProblem('{\n"a": ",]",\n"b": [1, 2,\n]}')).toBe(
    'Invalid JSON in line 3: Remove the comma before ].',
  );
  expect(jsonProblem('{"a": 1},\n')).toBe('Invalid JSON: Remove the comma at the end.');
});

test('a decimal comma is named, with the number that is meant', () => {
  for (const text of ['12,50', '{"amount": 12,50}'])
    expect(jsonProblem(text)).toMatch(/^Invalid JSON: Write 12\.50: /);
});

test('other quotes and no-break spaces are named', () => {
  expect(jsonProblem('{“a”: 1,}')).toBe('Invalid JSON: Use straight double quotes (") instead of “.');
  expect(jsonProblem('{"a":\u00a01}')).toBe('Invalid JSON: Replace the no-break space with a plain one.');
});

test('a string that is not closed yet is not searched for mistakes', () => {
  expect(jsonProblem('{"a": "ada\'s,')).toMatch(/^Invalid JSON: Unterminated string/);
});
