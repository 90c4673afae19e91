/** Every page is accessible, fits on a phone and keeps the content security policy. */
import { expect, type Page, test } from '@playwright/test';
import { API, addSchedule, startWaitingOrder } from './api';
import { SHORT } from './cluster';
import { expectGoodLooks } from './looks';

const RUN = 'example-run';
const SCHEDULE = 'example-schedule';
const PAGES = [
  '/',
  '/runs',
  `/runs/${RUN}`,
  '/start',
  '/waits',
  '/errors',
  '/workers',
  '/limits',
  '/schedules',
  `/schedules/${SCHEDULE}`,
  '/workflows',
  '/workflows/order',
  '/cluster',
  '/cluster/backups',
  '/cluster/audit',
];

test.beforeAll(() => Promise.all([startWaitingOrder(RUN), addSchedule(SCHEDULE)]));

async function open(page: Page, path: string) {
  await page.goto(API + path);
  await expect(page.getByText('Connected to')).toBeVisible();
  await expect(page.locator('.summary')).not.toBeEmpty();
  await expect(page.locator('.loading')).toHaveCount(0);
}

for (const path of PAGES) {
  test(`${path} is accessible and fits on a phone and on a desktop, in either theme`, async ({ page }) => {
    await open(page, path);
    await expectGoodLooks(page, `page${path.replaceAll('/', '-')}`);
  });

  test(`${path} logs no error and requests nothing from other hosts`, SHORT, async ({ page }) => {
    const problems: string[] = [];
    page.on('console', (message) => message.type() === 'error' && problems.push(message.text()));
    page.on('pageerror', (error) => problems.push(error.message));
    page.on('request', (request) => request.url().startsWith(API) || problems.push(request.url()));
    await open(page, path);
    expect(problems).toEqual([]);
  });
}
