import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { commandFor, shellWord } from './shell';

test('a printed command quotes an ID only if it has to', () => {
  expect(commandFor('run resume', 'order-17')).toBe('holdfast run resume order-17');
  expect(commandFor('run resume', 'order 17')).toBe("holdfast run resume 'order 17'");
  expect(commandFor('run resume', '-17')).toBe('holdfast run resume -- -17');
});

test('a shell reads each quoted ID as one word, unchanged', () => {
  const ids = ['order 17', "ada's", 'a"b', '$HOME', '~ship', '*', 'a\\b', '#3', 'Müller'];
  const printed = execFileSync('sh', ['-c', `printf '%s\\n' ${ids.map(shellWord).join(' ')}`]);
  expect(String(printed).trimEnd().split('\n')).toEqual(ids);
});
