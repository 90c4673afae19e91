/**
 * A bad build was deployed and rolled back. The person on call begins at the Overview page 17 minutes later, and answers each question
 * with at most two clicks. The command line gives the same answers.
 */
import { expect, type Locator, type Page, test } from '@playwright/test';
import type { WorkflowHistory } from '../src/api/types';
import { call } from './api';
import { SHORT } from './cluster';
import { expectGoodLooks } from './looks';
import { useShop } from './shop';

test.describe.configure({ mode: 'serial', timeout: 60_000 });
const shop = useShop();
const PATIENCE = { timeout: 120_000 };
const MINUTE_MS = 60_000;
const CLICKS_MAX = 2;
const BAD_BUILD = '4f2a1c<b>';
const ODD_ID = 'order "6"&admin=1#<b>';
const LOGS = 'https://logs.example/?q=run:"{{run|quoted}}"+step:{{step}}+{{attempt}}&from={{from_ms}}';

const causes = (page: Page) => page.getByRole('list', { name: 'Causes of errors' }).getByRole('listitem');
const link = (within: Page | Locator, name: string | RegExp) =>
  within.getByRole('link', { name, exact: true });
const button = (within: Page | Locator, name: string) => within.getByRole('button', { name, exact: true });
const row = (page: Page, text: string) => page.getByRole('row').filter({ hasText: text });

async function order(id: string, customer: string, end: 'completed' | 'failed') {
  await call(shop.api, '/runs', { workflow: 'order', id, input: customer, attributes: { customer } });
  await shop.expectStatus(id, end);
}

async function recordedOrders(): Promise<WorkflowHistory['runs']> {
  return (await call<WorkflowHistory>(shop.api, '/workflows/order/history')).runs;
}

async function playIncident() {
  await shop.holdfast('cluster', 'set', `logs.link=${LOGS}`);
  await shop.deployStore('a1b2c3', 'good');
  for (const id of ['good-1', 'good-2', 'good-3', 'good-4']) await order(id, 'ada', 'completed');
  await order('declined-1', 'broke', 'failed');
  // Durations are compared minute by minute.
  const nextMinuteMs = Math.ceil(Date.now() / MINUTE_MS) * MINUTE_MS;
  await call(shop.api, '/runs', { workflow: 'catalogue', id: 'catalogue-1' });
  await call(shop.api, '/schedules', { name: 'nightly', workflow: 'report', every: '2h', from: inHours(2) });
  await call(shop.api, '/schedules/nightly/trigger', {});
  for (const [id, at] of Object.entries({ early: `${inHours(1)}Z`, late: `${inHours(3)}Z` }))
    await call(shop.api, '/runs', { workflow: 'order', id, input: 'ada', at });
  await expect.poll(async () => (await shop.run('catalogue-1')).status, PATIENCE).toBe('completed');
  await expect.poll(() => Date.now() > nextMinuteMs + 1_000, PATIENCE).toBe(true);

  await shop.deployStore(BAD_BUILD, 'bad');
  const customers = ['ACME', 'ACME', 'Acme Corp', 'bob', 'eve'];
  await Promise.all(customers.map((customer, index) => order(`order-${index + 1}`, customer, 'failed')));
  await order(ODD_ID, 'kim', 'failed');
  await shop.deployStore('a1b2c3', 'good');
  await expect.poll(async () => (await recordedOrders()).total.count, PATIENCE).toBe(11);
}

function inHours(hours: number): string {
  return new Date(Date.now() + hours * 60 * MINUTE_MS).toISOString().slice(0, 19);
}

async function ask(page: Page, ...clicks: Locator[]) {
  expect(clicks.length).toBeLessThanOrEqual(CLICKS_MAX);
  await page.clock.setSystemTime(Date.now() + 17 * MINUTE_MS);
  await page.goto(shop.api);
  for (const target of clicks) await target.click();
}

test.beforeAll(async () => {
  test.setTimeout(300_000);
  await playIncident();
});

test('which deploy broke it?', SHORT, async ({ page }) => {
  await ask(page);
  const broken = causes(page).filter({ hasText: 'NO_CURRENCY' });
  await expect(broken).toContainText(
    /^charge .*6 runs of order failed · since build 4f2a1c<b> arrived at .*\d\d:\d\d/,
  );
  await expectGoodLooks(page, 'on-call-overview');
  await link(broken, `build ${BAD_BUILD}`).click();
  await expect(page.locator('.duration-bars .deploy').nth(1)).toHaveText(BAD_BUILD);
  await expect(page.locator('.deploys li').nth(1)).toHaveText(/^Build 4f2a1c<b> arrived .*, left /);
  expect(await shop.holdfast('workflow', 'errors')).toMatch(/charge +6 .*4f2a1c<b>, arrived .*NO_CURRENCY/);
});

test('which step got slower?', SHORT, async ({ page }) => {
  await ask(page, link(page, 'order@v1'));
  await expect(row(page, 'reserve')).toContainText(/\d+ times slower at .*, from \d+ ms to [\d.]+ s/);
  await expect(page.locator('.durations .history-unit')).toContainText('reserve');
  await expectGoodLooks(page, 'on-call-durations', page.locator('.durations'));
  await button(page, 'Last week').click();
  await expect(page.locator('.durations .history-times')).toContainText('Mon');
  await expect(row(page, 'charge').locator('[data-name="Ended"], [data-name="Failed"]')).toHaveText([
    '11',
    '7',
  ]);
  await expectGoodLooks(page, 'on-call-week', page.locator('.durations'));
  expect(await shop.holdfast('workflow', 'history', 'order')).toMatch(/reserve +11 +0 .* times slower/);
});

test("did last night's job work?", SHORT, async ({ page }) => {
  await ask(page, link(page, 'Schedules'));
  await expect(row(page, 'nightly')).toContainText('failed');
  await expect(page.locator('main .tone-success')).toHaveCount(0);
  await expectGoodLooks(page, 'on-call-schedules');
  await link(page, 'nightly').click();
  await expect(page.getByRole('table', { name: 'Last times' }).locator('.badge')).toHaveText(['failed']);
  expect(await shop.holdfast('schedule', 'list')).toMatch(/nightly .* failed/);
  expect(await shop.holdfast('schedule', 'show', 'nightly')).toMatch(/run +nightly\/\S+ +failed/);
});

test('what starts tonight?', SHORT, async ({ page }) => {
  await ask(page, link(page, 'Runs'));
  await expect(row(page, 'late').locator('.run-started')).toHaveText(/^in 2 h/);
  await ask(page, link(page, 'Upcoming'));
  await expect(page.locator('tbody a.id')).toHaveText(['early', 'nightly', 'late']);
  await expectGoodLooks(page, 'on-call-upcoming');
  expect(await shop.holdfast('schedule', 'upcoming', '-o', 'id')).toMatch(/^early\nnightly\/\S+\nlate\n$/);
});

test('where are the orders of acme?', SHORT, async ({ page }) => {
  await ask(page, page.getByRole('searchbox'));
  await page.keyboard.type('acme\n');
  await expect(page).toHaveURL(/search=acme/);
  const listed = async () => (await page.locator('tbody a.id').allTextContents()).sort();
  await expect.poll(listed).toEqual(['order-1', 'order-2', 'order-3']);
  const list = async (...filter: string[]) =>
    (await shop.holdfast('run', 'list', ...filter, '-o', 'id')).trim();
  expect((await list('--search', 'acme')).split('\n').sort()).toEqual(await listed());
  expect([await list('--text', 'acme'), await list('--attr', 'customer=acme')]).toEqual(['', '']);
});

test('which step of this run was slow?', SHORT, async ({ page }) => {
  await ask(page, link(page, ODD_ID).first());
  const widthOf = async (step: string) =>
    (await page.locator('.lane').filter({ hasText: step }).locator('.period').last().boundingBox())?.width ??
    0;
  await expect(page.locator('.lane')).toHaveCount(2);
  expect(await widthOf('reserve')).toBeGreaterThan(await widthOf('charge'));
  await expect(page.locator('.cut')).toHaveCount(0);
});

test('which 2 of 2,000 items failed?', SHORT, async ({ page }) => {
  await ask(page, link(page, 'Runs'), link(page, 'catalogue-1'));
  await expect(page.getByRole('table', { name: 'Failures' }).locator('tbody tr')).toHaveText([
    /^convert, item 7NO_PRICE: row 7 has no price/,
    /^convert, item 1234NO_PRICE: row 1234 has no price/,
  ]);
  await expectGoodLooks(page, 'on-call-items');
  expect(await shop.holdfast('step', 'attempts', 'catalogue-1')).toMatch(
    /^item 7 failed .*\nitem 1234 failed /,
  );
});

test('what did this attempt log?', SHORT, async ({ page }) => {
  const query = async (logs: Locator) => new URL((await logs.getAttribute('href')) ?? '').searchParams;
  await ask(page);
  const ofFailure = await query(link(causes(page).filter({ hasText: 'NO_CURRENCY' }), 'Logs'));
  expect([...ofFailure.keys()]).toEqual(['q', 'from']);
  expect(ofFailure.get('q')).toBe('run:"order \\"6\\"&admin=1#<b>" step:charge 1');
  await ask(page, link(page, ODD_ID).first(), page.locator('.lane').filter({ hasText: 'reserve' }));
  const ofSuccess = await query(link(page.locator('.step-panel'), 'Logs'));
  expect(ofSuccess.get('q')).toBe(ofFailure.get('q')?.replace('charge', 'reserve'));
  await page.locator('.lane').filter({ hasText: 'charge' }).click();
  await expect(page.locator('.attempts')).toContainText(`build ${BAD_BUILD}`);
  await expectGoodLooks(page, 'on-call-attempt');
  const [attempt] = JSON.parse(await shop.holdfast('step', 'attempts', ODD_ID, '-o', 'json'));
  expect(attempt.logs_link).toBe(await link(page.locator('.step-panel'), 'Logs').getAttribute('href'));
});

test('what is left to repair?', SHORT, async ({ page }) => {
  await ask(page, button(causes(page).filter({ hasText: 'DECLINED' }), 'Mark as expected'));
  await button(causes(page).filter({ hasText: 'NO_LEDGER' }), 'Dismiss').click();
  await order('declined-2', 'broke', 'failed');
  await expect(causes(page)).toHaveText([
    /NO_CURRENCY.*customer: ACME\s\(2\), .*\(1\), .*\(1\) and 2 other runs/,
  ]);
  await expect(page.locator('.summary')).toContainText('6 failed runs are left to repair');
  await link(page, 'Errors').click();
  await expect(row(page, 'DECLINED')).toContainText(/2 runs.*expected/);
  await expectGoodLooks(page, 'on-call-errors');
  expect(await shop.holdfast('workflow', 'errors', '-o', 'id')).toMatch(/^\w+\n$/);

  await ask(
    page,
    button(page, 'Restart all'),
    page.getByRole('dialog').getByRole('button', { name: /^Restart 6/ }),
  );
  await expect(causes(page).filter({ hasText: 'failed' })).toHaveCount(0);
  await call(shop.api, '/schedules/nightly/trigger', {});
  await expect(causes(page).filter({ hasText: 'failed' })).toHaveText([/NO_LEDGER/]);
});
