/** The first page says what is broken, whom it hits, and when it has healed. The tests of this file build on each other. */
import { expect, type Page, test } from '@playwright/test';
import type { Answer } from '../src/api/types';
import { call } from './api';
import { expectGoodLooks } from './looks';
import { useShop } from './shop';

test.describe.configure({ mode: 'serial', timeout: 150_000 });
const shop = useShop();
test.beforeAll(() => shop.backUp());
const PATIENCE = { timeout: 45_000 };
const ALL_IS_WELL = 'Nothing needs attention';

const rows = (page: Page) => page.getByRole('list', { name: 'Causes of errors' }).getByRole('listitem');
const idsOf = (prefix: string, count: number) =>
  Array.from({ length: count }, (_, index) => `${prefix}-${index}`);

async function startAll(ids: string[]) {
  for (let at = 0; at < ids.length; at += 50)
    await Promise.all(ids.slice(at, at + 50).map((id) => shop.start(id)));
}

/** The API refuses this during an attempt, which is as good. */
const retry = (id: string) => call(shop.api, `/runs/${id}/retry`, {}).catch(() => {});

async function confirm(page: Page, button: string, confirmation: RegExp) {
  await page.getByRole('button', { name: button }).click();
  await page.getByRole('dialog').getByRole('button', { name: confirmation }).click();
  await expect(page.getByRole('dialog')).toHaveCount(0);
}

async function expectListed(page: Page, ids: string[]) {
  await expect(page).toHaveURL(/\/runs\?/);
  const listed = () => page.locator('tbody a.id').allTextContents();
  await expect.poll(async () => (await listed()).sort()).toEqual(ids);
}

/** Returns when the page has read the causes again, and has shown the result. */
async function nextReading(page: Page) {
  for (const _ of [1, 2]) await page.waitForRequest('**/api/v1/errors');
}

test('an empty cluster shows the first steps, and then its first run', async ({ page }) => {
  await page.goto(shop.api);
  await expect(page.locator('.cluster-warnings li')).toHaveText([/^No worker is connected/], PATIENCE);
  await expect(page.locator('.summary')).toHaveText('No open runs. The cluster has 1 warning.');
  await expect(page.getByRole('heading', { name: 'Connect a worker' })).toBeVisible();
  await expectGoodLooks(page, 'overview-empty');
  await shop.startWorker('1');
  await shop.start('first');
  await expect(page.getByRole('link', { name: 'first', exact: true })).toBeVisible();
  await expect(page.locator('.chart')).toHaveText('1 run completed');
  await expect(page.locator('.summary')).toHaveText(`No open runs. ${ALL_IS_WELL}.`);
  await expect(rows(page)).toHaveCount(0);
});

test('a system that is down is one row, which leads to its runs and turns green when they continue', async ({
  page,
}) => {
  const ids = idsOf('down', 8);
  await page.goto(shop.api);
  shop.breakStep('charge-card', 'connection refused at attempt {attempt}');
  await startAll(ids);
  await expect(rows(page)).toHaveText([
    /charge-card · +connection refused.*8 runs of checkout retrying · since build \w+ arrived at \d\d:\d\d · next try (in|now)/,
  ]);
  await expect(page.locator('.summary')).toHaveText('8 open runs. 8 are retrying.');
  await expectGoodLooks(page, 'overview-retrying');
  await page.getByRole('link', { name: '8 retrying' }).click();
  await expectListed(page, ids);
  await page.goBack();
  await expect(rows(page)).toHaveCount(1);
  await page.keyboard.press('j');
  await page.keyboard.press('Enter');
  await expectListed(page, ids);
  await page.goBack();

  await confirm(page, 'Pause all', /^Pause 8/);
  await expect(rows(page)).toContainText(['8 runs of checkout paused']);
  await nextReading(page);
  await expect(page.getByText('continued')).toHaveCount(0);
  shop.mendStep('charge-card');
  await confirm(page, 'Resume all', /^Resume 8/);
  await expect(rows(page)).toHaveText([/charge-card.*8 runs of checkout continued$/], PATIENCE);
  await expect(page.locator('.summary')).toContainText(ALL_IS_WELL);
  await expectGoodLooks(page, 'overview-healed');
  await page.clock.setSystemTime(Date.now() + 61_000);
  await expect(rows(page)).toHaveCount(0);
});

test('"Retry all" does not wait for the next attempt', async ({ page }) => {
  shop.breakStep('charge-card', 'the bank is closed');
  await shop.start('late');
  await page.goto(shop.api);
  // Each attempt doubles the wait.
  await expect(rows(page)).toContainText([/1 run of checkout retrying.*next try in \d\d s/], PATIENCE);
  shop.mendStep('charge-card');
  const retried = page.waitForResponse('**/runs/late/retry');
  await confirm(page, 'Retry all', /^Retry 1/);
  expect((await retried).ok()).toBe(true);
  await expect(rows(page)).toContainText(['1 run of checkout continued']);
});

test('a row does not turn green if its runs are cancelled or fail', async ({ page }) => {
  shop.breakStep('charge-card', 'connection reset');
  await shop.start('cancelled');
  await page.goto(shop.api);
  await expect(rows(page)).toContainText(['1 run of checkout retrying']);
  await call(shop.api, '/runs/cancelled/cancel', { reason: 'too late' });
  await shop.expectStatus('cancelled', 'cancelled');
  await nextReading(page);
  await expect(rows(page)).toHaveCount(0);

  await shop.start('declined');
  await expect(rows(page)).toContainText(['1 run of checkout retrying']);
  shop.breakStep('charge-card', 'the bank said no', 'CARD_DECLINED');
  await shop.expectStatus('declined', 'failed');
  await nextReading(page);
  await expect(rows(page)).toHaveText([/CARD_DECLINED the bank said no.*1 run of checkout failed/]);
  await expect(page.locator('.summary')).toHaveText('No open runs. 1 failed run is left to repair.');
});

test('long errors take two lines, and each row of the Errors page leads to exactly its runs', async ({
  page,
}) => {
  const long = `<b>Bad Gateway</b> ${'x'.repeat(500)} ${'upstream said no; '.repeat(85)}`;
  shop.breakStep('charge-card', long, 'GATEWAY');
  await startAll(idsOf('gateway', 3));
  for (const id of idsOf('gateway', 3)) await shop.expectStatus(id, 'failed');
  shop.breakStep('charge-card', long);
  await startAll(idsOf('long', 2));
  await page.goto(shop.api);
  await expect(rows(page).first()).toContainText(/<b>Bad Gateway<\/b>.*2 runs of checkout retrying/);
  await call(shop.api, '/runs/long-0/pause', { reason: long.slice(0, 250) });
  await expect(rows(page).first()).toContainText('(1 retrying · 1 paused)');
  await expect(page.locator('.items')).toContainText(/failing\s*checkout Its last 4 runs have failed/);
  await expect(page.locator('.items')).toContainText('long-0');
  await expectGoodLooks(page, 'overview-long-errors');
  for (const line of await page.locator('.causes li, .items li, tbody tr').all())
    expect((await line.boundingBox())?.height).toBeLessThan(120);

  await page.getByRole('link', { name: 'Errors', exact: true }).click();
  await expect(page.locator('.summary')).toContainText('3 causes');
  await expectGoodLooks(page, 'errors');
  await page.getByRole('link', { name: '3 runs' }).click();
  await expectListed(page, idsOf('gateway', 3));
  await page.goBack();
  await page.getByRole('link', { name: '2 runs' }).click();
  await expectListed(page, idsOf('long', 2));
  await call(shop.api, '/runs/long-1/cancel', { reason: 'too late' });
  await shop.expectStatus('long-1', 'cancelled');
  shop.mendStep('charge-card');
});

test('failed runs are restarted from their row', async ({ page }) => {
  await page.goto(shop.api);
  await rows(page)
    .filter({ hasText: '3 runs of checkout failed' })
    .getByRole('button', { name: 'Restart all' })
    .click();
  await page
    .getByRole('dialog')
    .getByRole('button', { name: /^Restart 3/ })
    .click();
  for (const id of idsOf('gateway', 3)) await shop.expectStatus(id, 'completed');
  await expect(rows(page).filter({ hasText: '3 runs of checkout' })).toHaveCount(0);
  expect((await shop.run('declined')).status).toBe('failed');
});

test('a schedule that an open run holds back is named after a quarter of an hour', async ({ page }) => {
  const input = { customer: 'ada', lines: [], delivery: 'Standard', review: true };
  await call(shop.api, '/schedules', { name: 'nightly', workflow: 'checkout', input, every: '1s' });
  const schedule = () => call<Answer<'get', '/schedules/{name}'>>(shop.api, '/schedules/nightly');
  await expect.poll(async () => (await schedule()).overdue_since).not.toBeNull();
  await page.clock.setSystemTime(Date.now() + 16 * 60_000);
  await page.goto(shop.api);
  const line = page.locator('.items li').filter({ hasText: 'overdue' });
  await expect(line).toContainText(/nightly This schedule starts no runs while nightly\/.* is open/);
  await expectGoodLooks(page, 'overview-overdue');
  await line.getByRole('link', { name: 'nightly', exact: true }).click();
  await expect(page).toHaveURL(`${shop.api}/schedules/nightly`);
});

test('hundreds of runs are one row, and all of them count as completed in the last minute', async ({
  page,
}) => {
  shop.breakStep('ship-parcel', 'no courier for order {run}');
  await startAll(idsOf('many', 300));
  await page.goto(shop.api);
  await expect(rows(page).first()).toContainText('300 runs of checkout retrying', PATIENCE);
  shop.mendStep('ship-parcel');
  await Promise.all(idsOf('many', 300).map(retry));
  await expect(rows(page).last()).toContainText('300 runs of checkout continued', PATIENCE);
  // A page that is opened afterwards has seen none of their events.
  await page.reload();
  await expect(page.locator('.chart')).toHaveText(/^3\d\d runs completed/);
  await expectGoodLooks(page, 'overview-many');
});

test('a viewer sees the causes without what they quote, and no buttons', async ({ page, request }) => {
  const [admin, viewer] = [`hf_${'5a'.repeat(32)}`, `hf_${'7b'.repeat(32)}`];
  shop.breakStep('charge-card', 'no answer for card "4242"');
  await shop.start('seen');
  // The first key locks the worker out, so no attempt may be running then.
  const isResting = async () => {
    const [step] = (await shop.run('seen')).open;
    return step?.state === 'backoff' && step.attempt >= 5;
  };
  await expect.poll(isResting, { ...PATIENCE, intervals: [100] }).toBe(true);
  await call(shop.api, '/keys', { name: 'ada', role: 'admin', key: admin });
  const headers = { authorization: `Bearer ${admin}` };
  await request.post(`${shop.api}/api/v1/keys`, {
    headers,
    data: { name: 'eve', role: 'viewer', key: viewer },
  });
  await page.goto(shop.api);
  await page.getByLabel('API key').fill(viewer);
  await page.getByRole('button', { name: 'Sign in' }).click();
  await expect(rows(page).first()).toContainText(
    /no answer for card ….*1 run of checkout retrying.*View runs/,
  );
  await expect(rows(page).getByRole('button')).toHaveCount(0);
});
