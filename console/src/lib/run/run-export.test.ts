import { expect, test } from 'vitest';
import { exportOf, fileNameOf } from './run-export';

const PAYLOAD = '{"b":1.50,"2":"\\u00fc]}","1":12345678901234567890,"rows":[]}';
const rowWith = (entry: number, digest: string) =>
  `{"intents":[{"entry":${entry},"digest":${digest},"input":${PAYLOAD}}]}`;

test('an export has the rows of all pages, and each payload as it was recorded', async () => {
  const pages = [
    `{"next":1,"rows":[${rowWith(0, '"77"')}]}`,
    '{"rows":[],"next":2}',
    `{"rows":[${rowWith(1, 'null')}],"next":null}`,
  ];
  const text = await exportOf('0.3.0', `{"input":${PAYLOAD}}`, async (from = 0) => pages[from] ?? '');
  expect(text.split(PAYLOAD)).toHaveLength(4);
  const { journal, run: _, ...rest } = JSON.parse(text);
  expect(journal).toHaveLength(2);
  expect(rest).toEqual({ digests: { 0: '77', 1: '0' }, redacted: false, version: '0.3.0' });
});

test('the name of the file has nothing that a file system forbids', () => {
  expect(fileNameOf('daily/2026-12-21T09:00:00+01:00')).toBe('daily_2026-12-21T09_00_00+01_00.json');
  expect(fileNameOf('Müller 17')).toBe('Müller_17.json');
});
