/** The chart of the runs that have ended in the last hour and day. */
import { expect, type Page, test } from '@playwright/test';
import type { RunHistory } from '../src/api/types';
import { call } from './api';
import { expectGoodLooks } from './looks';
import { useShop } from './shop';

const shop = useShop();
test.describe.configure({ timeout: 60_000 });

const chart = (page: Page) => page.getByRole('slider');
const legend = (page: Page) => page.getByRole('list', { name: 'Runs by outcome' });
const listed = (page: Page) => page.locator('tbody a.id');

test.beforeAll(async () => {
  await shop.startWorker('1');
  await shop.startTripWorker();
  for (const id of ['good-1', 'good-2', 'good-3']) await shop.start(id);
  await call(shop.api, '/runs', { workflow: 'hotel', id: 'room', input: 'Rome' });
  for (const id of ['good-1', 'good-2', 'good-3', 'room']) await shop.expectStatus(id, 'completed');
  shop.breakStep('charge-card', 'the bank said no', 'CARD_DECLINED');
  await shop.start('declined');
  await shop.expectStatus('declined', 'failed');
});

// The page reads the chart again and again, so a request may be on its way when a test ends.
test.afterEach(({ page }) => page.unrouteAll({ behavior: 'ignoreErrors' }));

/** Hours of runs cannot be waited for, so the answer of the node gets them added. */
async function serveChanged(page: Page, change: (history: RunHistory) => Partial<RunHistory>) {
  await page.route('**/run-history?*', async (route) => {
    const history: RunHistory = await (await route.fetch()).json();
    await route.fulfill({ json: { ...history, ...change(history) } });
  });
}

test('the chart counts runs by workflow and outcome, and each count leads to its runs', async ({ page }) => {
  await page.goto(shop.api);
  await expect(legend(page).getByRole('link')).toHaveText(['4 completed', '1 failed']);
  await page.getByRole('link', { name: '3 completed, checkout' }).click();
  await expect(listed(page)).toHaveText(['good-3', 'good-2', 'good-1']);
  await page.goBack();
  await legend(page).getByRole('link', { name: '1 failed' }).click();
  await expect(listed(page)).toHaveText(['declined']);
});

test('the address keeps the period and the workflow of the chart', async ({ page }) => {
  await page.goto(shop.api);
  await page.getByRole('button', { name: 'Last day' }).click();
  await page.getByLabel('Workflow of the chart').selectOption('hotel');
  await expect(page).toHaveURL(/\?last=day&workflow=hotel$/);
  await page.reload();
  await expect(chart(page)).toHaveAttribute('aria-valuetext', 'The last day: 1 completed');
  await expect(chart(page).locator('> div')).toHaveCount(48);
});

test('the keyboard, the pointer and the table reach each interval', async ({ page }) => {
  await page.goto(`${shop.api}/?workflow=hotel`);
  await chart(page).press('Home');
  await expect(chart(page)).toHaveAttribute('aria-valuetext', /\d\d:\d\d to \d\d:\d\d: no runs$/);
  await expect(legend(page).getByRole('link')).toHaveCount(0);
  await chart(page).press('Escape');
  await expect(chart(page)).toHaveAttribute('aria-valuetext', 'The last hour: 1 completed');
  await chart(page).locator('> div:has(span)').click();
  await expect(chart(page)).toHaveAttribute('aria-valuetext', /:\d\d: 1 completed$/);
  await chart(page).press('ArrowLeft');
  await expect(chart(page)).toHaveAttribute('aria-valuetext', /no runs$/);
  for (const key of ['ArrowRight', 'Tab', 'Enter']) await page.keyboard.press(key);
  await expect(listed(page)).toHaveText(['room']);
  await page.goBack();
  await page.getByLabel('Table view').check();
  await page.getByRole('link', { name: /^1 completed, .*\d\d:\d\d to/ }).click();
  await expect(listed(page)).toHaveText(['room']);
});

test('a busy day with many workflows is readable on a phone and on a desktop, in either theme', async ({
  page,
}) => {
  const workflows = [
    'checkout',
    'refund',
    'invoice',
    'onboarding',
    'report',
    'synchronize-the-catalogue-with-all-warehouses',
    'trip',
  ];
  await serveChanged(page, ({ from, interval_seconds }) => ({
    counts: Array.from({ length: 48 }).flatMap((_, index) =>
      workflows.map((workflow, rank) => ({
        from: new Date(Date.parse(from) + index * interval_seconds * 1_000).toISOString(),
        workflow,
        completed: Math.round((1_500 + 1_000 * Math.sin(index / 7)) / (rank + 1)),
        failed: rank === 1 && index > 29 && index < 35 ? 900 : Number(index % 9 === rank),
        timed_out: rank === 5 && index > 32 && index < 37 ? 500 : 0,
        terminated: rank === 0 && index === 20 ? 600 : 0,
        cancelled: rank === 0 && index > 40 ? 400 : 0,
      })),
    ),
  }));
  await page.goto(`${shop.api}/?last=day`);
  const rows = page.getByRole('table', { name: 'Ended runs by workflow' }).locator('tbody tr');
  await expect(rows).toHaveCount(5);
  await expect(rows.first()).toContainText('refund');
  await page.getByRole('button', { name: 'Show 2 more workflows' }).click();
  await expect(rows).toHaveCount(7);
  await chart(page).press('PageDown');
  await expectGoodLooks(page, 'history', chart(page));
});
