import { expect, test } from 'vitest';
import { subjectKind } from './audit';

test('a record leads to a run only if it is about one that was not deleted', () => {
  expect(subjectKind({ action: 'cancel', subject: 'payments' })).toBe('run');
  expect(subjectKind({ action: 'set-limit', subject: 'payments' })).toBe('other');
  expect(subjectKind({ action: 'cancel', subject: `sha256 ${'0a'.repeat(32)}` })).toBe('deleted run');
});
