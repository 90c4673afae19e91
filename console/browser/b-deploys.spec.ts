/** The page of a workflow, while its versions change. The tests build on each other. */
import { expect, type Page, test } from '@playwright/test';
import type { Answer } from '../src/api/types';
import { call } from './api';
import { expectGoodLooks } from './looks';
import { useShop } from './shop';

const shop = useShop();
const STANDARD = Array.from({ length: 14 }, (_, index) => `standard-${index + 1}`);
const EXPRESS = ['express-1', 'express-2'];

test.describe.configure({ mode: 'serial', timeout: 60_000 });

const open = (page: Page) => page.goto(`${shop.api}/workflows/checkout`);
const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });
const versionsOf = (ids: string[]) => Promise.all(ids.map(async (id) => (await shop.run(id)).version));
const approve = (id: string) =>
  call(shop.api, `/runs/${id}/signals/review`, { payload: { by: 'ada', approved: true } });

async function shares() {
  const { workflows } = await call<Answer<'get', '/workflows'>>(shop.api, '/workflows');
  return { current: workflows[0]?.current, ramp: workflows[0]?.ramp };
}

test('a cluster that is no demo has no show', async ({ page }) => {
  await page.goto(`${shop.api}/cluster`);
  await expect(page.getByRole('heading', { name: 'n1' })).toBeVisible();
  await expect(page.getByRole('table', { name: 'Partitions' })).toBeVisible();
  await expect(button(page, 'Kill leader')).toHaveCount(0);
  await expect(call(shop.api, '/demo/show', { action: 'kill_leader' })).rejects.toThrow('404');
});

test('a workflow that is unknown, or has one version and no runs, says so', async ({ page }) => {
  await open(page);
  await expect(page.locator('.summary')).toContainText('no worker has registered workflow checkout');
  await shop.startWorker('1');
  await expect(page.locator('.summary')).toHaveText('New runs use v1 · 0 open runs');
  await expect(page.getByText('Once a worker registers another version')).toBeVisible();
  await expect(page.getByText('No open runs.')).toBeVisible();
  await expectGoodLooks(page, 'workflow-empty');
});

test('a check says which runs fit a version and why others do not, and moves nothing', async ({ page }) => {
  await Promise.all(STANDARD.map((id) => shop.start(id, { review: true })));
  await Promise.all(EXPRESS.map((id) => shop.start(id, { review: true, delivery: 'Express' })));
  for (const id of [...STANDARD, ...EXPRESS]) await shop.expectStatus(id, 'waiting');
  await shop.startWorker('1', '2');
  await open(page);
  await button(page, 'Check 16 open runs against v2').focus();
  await page.keyboard.press('Enter');
  await expect(page.getByText('14 runs fit v2')).toBeVisible();
  await expect(page.getByText('2 runs do not fit v2')).toBeVisible();
  const reason = page.getByText(
    /The journal has step reserve-stock, but the code asks for step insure-parcel/,
  );
  await expect(reason.locator('..').getByRole('link')).toHaveText(EXPRESS);
  await button(page, 'and 2 more').click();
  await expect(page.getByRole('link', { name: /^standard-/ })).toHaveCount(14);
  await expectGoodLooks(page, 'workflow-checked');
  await button(page, 'Keep on v1').press('Enter');
  await expect(page.getByText('Nothing was moved. Keep a worker with v1')).toBeVisible();
  await expect(button(page, 'Check 16 open runs against v2')).toBeFocused();
  expect(new Set(await versionsOf([...STANDARD, ...EXPRESS]))).toEqual(new Set([1]));
});

test('four clicks move the runs that fit, and one that has ended meanwhile is named', async ({ page }) => {
  await page.goto(shop.api);
  await page.getByRole('navigation').getByRole('link', { name: 'Workflows' }).click();
  await page.getByRole('link', { name: 'checkout@v2' }).click();
  await button(page, 'Check 16 open runs against v2').click();
  await expect(page.getByText('14 runs fit v2')).toBeVisible();
  await approve('standard-1');
  await shop.expectStatus('standard-1', 'completed');
  await button(page, 'Move them').click();
  await expect(page.getByText('Moved 13 runs to v2.')).toBeVisible();
  await expect(page.getByText('3 runs stay as before')).toBeVisible();
  await expect(page.getByRole('link', { name: 'standard-1', exact: true })).toBeVisible();
  expect(new Set(await versionsOf(STANDARD.slice(1)))).toEqual(new Set([2]));
  expect(await versionsOf(EXPRESS)).toEqual([1, 1]);
});

test('failures are counted for each version', async ({ page }) => {
  shop.breakStep('ship-parcel', 'no such street', 'BAD_ADDRESS');
  for (const id of ['standard-2', 'standard-3', 'standard-4']) {
    await approve(id);
    await shop.expectStatus(id, 'failed');
  }
  shop.breakStep('ship-parcel', 'connection refused');
  await approve('standard-5');
  await open(page);
  const cells = (version: string) => page.getByRole('row', { name: version }).getByRole('cell');
  await expect(cells('v2')).toHaveText(['v2', 'Active', '0%', '10', '1', '0', '3', '100%'], {
    timeout: 15_000,
  });
  await expect(cells('v1')).toHaveText(['v1', 'Active', 'Default', '2', '0', '1', '0', '0%']);
  shop.mendStep('ship-parcel');
  await cells('v2').getByRole('link', { name: '3', exact: true }).click();
  await expect(page.getByRole('link', { name: /^standard-/ })).toHaveCount(3);
});

test('the slider changes the share of a version only when it is applied, and can be reverted', async ({
  page,
}) => {
  await open(page);
  const slider = page.getByRole('slider', { name: 'Share of v2' });
  await slider.press('PageUp');
  await expect(page.getByText('Not applied yet: 90% of new runs use v1, and 10% use v2')).toBeVisible();
  expect(await shares()).toEqual({ current: 1, ramp: null });
  await slider.press('Enter');
  const ramped = { current: 1, ramp: { version: 2, percent: 10 } };
  await expect.poll(shares).toEqual(ramped);
  await expect(page.getByRole('row', { name: 'v1' })).toContainText('Default, 90%');
  await page.getByRole('button', { name: 'Dismiss' }).click();
  await slider.press('End');
  await button(page, 'Apply').click();
  await expect(page.locator('.summary')).toContainText('New runs use v2');
  await button(page, 'Revert').click();
  await expect.poll(shares).toEqual(ramped);
  await expect(slider).toHaveValue('10');
  await slider.press('Home');
  await button(page, 'Apply').click();
  await expect.poll(shares).toEqual({ current: 1, ramp: null });
});

test('a check without a worker for the version says what to do', async ({ page }) => {
  await shop.stopWorkers();
  await open(page);
  await page.getByRole('button', { name: /^Check/ }).click();
  await expect(page.locator('.error')).toContainText('start a worker with the code of this version');
});

test('runs that are quarantined after a code change are explained, and the advice helps', async ({
  page,
}) => {
  await shop.startWorker('2-as-1');
  await open(page);
  for (const id of EXPRESS) await approve(id);
  await expect(page.getByRole('heading', { name: '2 runs are quarantined' })).toBeVisible();
  await expect(page.getByText(/the journal has step reserve-stock/)).toBeVisible();
  await expect(page.getByText('Start a worker that has the old code as v1 again')).toBeVisible();
  await expectGoodLooks(page, 'workflow-quarantine');
  await shop.stopWorkers();
  await shop.startWorker('1', '2');
  for (const id of EXPRESS) await shop.expectStatus(id, 'completed');
  await expect(page.getByText('are quarantined')).toHaveCount(0);
});

test('a quarantined run continues when it is moved to a version that fits it', async ({ page }) => {
  await shop.stopWorkers();
  await shop.startWorker('2-as-1');
  await shop.start('insured', { review: true, delivery: 'Express' });
  await shop.expectStatus('insured', 'waiting');
  await shop.stopWorkers();
  await shop.startWorker('1', '2');
  await approve('insured');
  await shop.expectStatus('insured', 'quarantined');
  await open(page);
  await page.getByRole('button', { name: /^Check/ }).click();
  await button(page, 'Move them').click();
  await shop.expectStatus('insured', 'completed');
});

test('more runs move than one request lists or moves', async ({ page }) => {
  test.setTimeout(180_000);
  const count = async (query: string) =>
    (
      await call<Answer<'get', '/run-counts'>>(
        shop.api,
        `/run-counts?workflow=checkout&status=waiting&${query}`,
      )
    ).total.count;
  const lines = Array.from({ length: 300 }, (_, index) => ({ sku: `sku-${index}`, units: 1 }));
  await shop.start('many-lines', { review: true, lines });
  for (let part = 0; part < 11; part++) {
    await Promise.all(
      Array.from({ length: 50 }, (_, index) => shop.start(`many-${part}-${index}`, { review: true })),
    );
  }
  await expect.poll(() => count('version=1'), { timeout: 90_000 }).toBe(551);
  await open(page);
  await page.getByRole('button', { name: /^Check/ }).click();
  await button(page, 'Move them').click();
  await expect(page.getByText('Moved 551 runs to v2.')).toBeVisible({ timeout: 60_000 });
  expect(await count('version=1')).toBe(0);
});

test('a paused workflow keeps its starts until it is resumed', async ({ page }) => {
  await open(page);
  await button(page, 'Pause workflow').click();
  await expect(page.locator('.summary')).toContainText('Paused · ');
  await shop.start('kept', { review: false });
  await page.goto(`${shop.api}/runs/kept`);
  await expect(page.getByText('workflow checkout has been paused').first()).toBeVisible();
  await open(page);
  await button(page, 'Resume workflow').click();
  await shop.expectStatus('kept', 'completed');
});

test('many schedules have pages, and can be found by the beginning of their names', async ({ page }) => {
  const input = { customer: 'ada', lines: [], delivery: 'Standard', review: false };
  const schedule = { workflow: 'checkout', input, every: '1000d' };
  for (let number = 100; number <= 200; number++) {
    await call(shop.api, '/schedules', { name: `bill-${number}`, ...schedule });
  }
  await page.goto(`${shop.api}/schedules`);
  await page.getByRole('link', { name: 'Next schedules' }).click();
  await expect(page.locator('tbody tr')).toHaveText([/bill-200/]);
  await page.getByLabel('Name begins with').fill('bill-15');
  await page.getByLabel('Name begins with').press('Enter');
  await expect(page.locator('tbody tr')).toHaveCount(10);
});

test('an operator sees the versions, but nothing that changes them', async ({ page }) => {
  const [admin, operator] = ['5a', '7b'].map((part) => `hf_${part.repeat(32)}`);
  await call(shop.api, '/keys', { name: 'ada', role: 'admin', key: admin });
  const headers = { authorization: `Bearer ${admin}` };
  await page.request.post(`${shop.api}/api/v1/keys`, {
    headers,
    data: { name: 'ops', role: 'operator', key: operator },
  });
  await open(page);
  await page.getByLabel('API key').fill(operator ?? '');
  await button(page, 'Sign in').click();
  await expect(page.getByRole('table', { name: 'Versions' })).toBeVisible();
  // The buttons that can stay pressed only choose which durations are shown.
  await expect(page.getByRole('main').locator('button:not([aria-pressed])')).toHaveText(['Pause workflow']);
});
