import { expect, test } from 'vitest';
import cases from '../../../../node/src/settings/logs_link_cases.json';
import { logsLink } from './logs-link';

test.each(cases)('the values of an attempt stay text in $template', ({ template, run, link }) => {
  const attempt = { run, workflow: 'order', step: 'charge', attempt: 2, startedMs: 60_000, endedMs: 61_500 };
  expect(logsLink(template, attempt)).toBe(link);
});
