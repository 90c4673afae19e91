/** The list of runs: filters, counts, selection and actions for many runs. The tests build on each other's runs. */
import { expect, type Page, test } from '@playwright/test';
import { call } from './api';
import { expectGoodLooks } from './looks';
import { useShop } from './shop';

const shop = useShop();
test.describe.configure({ mode: 'serial', timeout: 120_000 });

const numbered = (prefix: string, count: number) =>
  Array.from({ length: count }, (_, index) => `${prefix}-${index + 1}`);
const open = (page: Page, query = '') => page.goto(`${shop.api}/runs${query}`);
const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });
const rows = (page: Page) => page.locator('main [data-row]');
const bar = (page: Page) => page.getByRole('combobox', { name: 'Add a filter' });
const count = (page: Page, name: string) =>
  page.getByRole('navigation', { name: 'Run status' }).getByRole('link', { name, exact: true });
const tick = (page: Page, id: string) => page.getByRole('checkbox', { name: `Select ${id}`, exact: true });
const tickAll = (page: Page) => page.getByRole('checkbox', { name: 'Select all shown runs' });
const generations = (ids: string[]) => Promise.all(ids.map(async (id) => (await shop.run(id)).generation));

/** Starts the runs one after the other, and waits until they have failed at this step. */
async function fail(
  ids: string[],
  customer: string,
  step = 'charge-card',
  code = 'CARD_DECLINED',
  message = 'the card of {run} was declined',
) {
  shop.breakStep(step, message, code);
  for (const id of ids) await shop.start(id, { customer });
  for (const id of ids) await shop.expectStatus(id, 'failed');
  shop.mendStep(step);
}

async function addFilter(page: Page, text: string, suggestion: string) {
  await bar(page).fill(text);
  await page.getByRole('option', { name: suggestion, exact: true }).click();
}

test('a cluster without runs says so', async ({ page }) => {
  await open(page);
  await expect(page.getByText('No runs yet.')).toBeVisible();
  await expect(count(page, 'all 0')).toBeVisible();
  await expect(page.getByRole('link', { name: 'Start a run' })).toHaveAttribute('href', /^\/start/);
  await expectGoodLooks(page, 'runs-none');
});

test('the whole row is a link, except for its checkbox', async ({ page }) => {
  await shop.startWorker('1');
  await shop.start('oldest-Needle', { customer: 'acme' });
  await shop.expectStatus('oldest-Needle', 'completed');
  await open(page);
  await expect(page.locator('.summary')).toContainText('1 run ·');
  await tick(page, 'oldest-Needle').check();
  await expect(button(page, 'Cancel')).toBeDisabled();
  await page.getByRole('cell', { name: 'checkout@v1' }).click({ force: true });
  await expect(page).toHaveURL(/\/runs\/oldest-Needle$/);
});

test('suggestions add filters, each can be removed, and the counts follow them', async ({ page }) => {
  await fail(numbered('acme', 7), 'acme');
  await fail(
    numbered('acme-stock', 2),
    'acme',
    'reserve-stock',
    'SOLD_OUT',
    `<b>sold out</b> ${'x'.repeat(2_000)}`,
  );
  await fail(numbered('bob', 3), 'bob');
  await open(page);
  await expect(count(page, 'failed 12')).toBeVisible();
  await bar(page).click();
  await expect(page.getByRole('option', { name: 'step charge-card' })).toBeVisible();
  await expectGoodLooks(page, 'runs-suggestions');
  await addFilter(page, 'acm', 'customer=acme');
  await expect(count(page, 'failed 9')).toBeVisible();
  await expect(count(page, 'completed 1')).toBeVisible();
  await addFilter(page, 'check', 'workflow checkout, version 1');
  await addFilter(page, 'charge', 'step charge-card');
  await expect(rows(page)).toHaveCount(7);
  await addFilter(page, 'sold', 'code SOLD_OUT');
  await expect(page.getByText('No runs match these filters.')).toBeVisible();
  await button(page, 'Remove filter step charge-card').click();
  await expect(page).toHaveURL(/\?workflow=checkout&version=1&code=SOLD_OUT&attribute=customer%3Dacme$/);
  await page.reload();
  await expect(rows(page)).toHaveText(['acme-stock-2', 'acme-stock-1']);
  await expect(page.getByText('<b>sold out</b>')).toHaveCount(2);
  await addFilter(page, 'customer=bob', 'customer=bob');
  await expect(count(page, 'all 0')).toBeVisible();
});

test('runs are found by the time at which they ended', async ({ page }) => {
  await open(page, '?attribute=customer%3Dbob');
  await addFilter(page, 'ended', 'ended in the last 1h');
  await expect(count(page, 'failed 3')).toBeVisible();
  await addFilter(page, 'range', 'started or ended in a time range…');
  await page.getByLabel('Runs that').selectOption('ended');
  await page.getByLabel('Before', { exact: true }).fill('2020-02-03T04:05');
  await button(page, 'Add filter').click();
  await expect(count(page, 'failed 0')).toBeVisible();
  await button(page, 'Remove filter ended before 3 Feb 2020, 04:05').click();
  await expect(rows(page)).toHaveCount(3);
  await addFilter(page, 'started after teatime', 'started after teatime');
  await expect(page.locator('.error')).toContainText('teatime');
});

test('a view keeps its filters under a name until it is deleted', async ({ page, context }) => {
  const otherTab = await context.newPage();
  await open(otherTab);
  await expect(bar(otherTab)).toBeVisible();
  await open(page, '?status=failed&attribute=customer%3Dbob');
  await button(page, 'Save view…').click();
  await page.getByLabel('Name').fill('Bob & <his> failures');
  await page.keyboard.press('Enter');
  await expect(otherTab.getByRole('link', { name: 'Bob & <his> failures' })).toBeVisible();
  await otherTab.close();
  await open(page);
  const view = page.getByRole('link', { name: 'Bob & <his> failures' });
  await view.click();
  await expect(rows(page)).toHaveCount(3);
  await expectGoodLooks(page, 'runs-view');
  await button(page, 'Delete view').click();
  await page.reload();
  await expect(button(page, 'Save view…')).toBeVisible();
  await expect(view).toHaveCount(0);
});

test('Shift selects a range, and a selection says what its restart repeats', async ({ page }) => {
  await open(page, '?attribute=customer%3Dacme');
  await tick(page, 'acme-stock-1').click();
  await tick(page, 'acme-5').click({ modifiers: ['Shift'] });
  await tick(page, 'oldest-Needle').click();
  await expect(page.getByText('Selected 5')).toBeVisible();
  await expectGoodLooks(page, 'runs-selected');
  await button(page, 'Restart from the failed step').click();
  await expect(page.getByRole('dialog').getByRole('listitem')).toHaveText([
    'charge-card runs again for 3 runs.',
    'reserve-stock runs again for 1 run.',
    'Leaves out oldest-Needle: the status is completed.',
  ]);
  await expectGoodLooks(page, 'runs-confirmation');
  await page.keyboard.press('Escape');
  await expect(page.getByText('Selected 5')).toBeVisible();
});

test('four clicks restart the nine failed orders of a customer from the failed step', async ({ page }) => {
  const ids = [...numbered('acme', 7), ...numbered('acme-stock', 2)];
  await page.goto(shop.api);
  await expect(page.getByLabel('Find a run')).toBeVisible();
  await page.evaluate(() =>
    addEventListener(
      'mousedown',
      () => (sessionStorage.clicks = Number(sessionStorage.clicks ?? 0) + 1),
      true,
    ),
  );
  await page.getByLabel('Find a run').click();
  await page.keyboard.type('customer=acme\n');
  await tickAll(page).click();
  await button(page, 'Restart from the failed step').click();
  await expect(page.getByText('charge-card runs again for 7 runs.')).toBeVisible();
  await expect(page.getByText('reserve-stock runs again for 2 runs.')).toBeVisible();
  // A step that ran again although it had completed would fail the first seven.
  shop.breakStep('reserve-stock', 'sold out', 'SOLD_OUT');
  await button(page, 'Restart 9 runs').click();
  await expect(page.locator('.notice')).toContainText('Restarted 9 runs of checkout.');
  expect(await page.evaluate(() => sessionStorage.clicks)).toBe('4');
  for (const id of ids) await shop.expectStatus(id, id.includes('stock') ? 'failed' : 'completed');
  shop.mendStep('reserve-stock');
  expect(await generations(ids)).toEqual(ids.map(() => 2));
  expect(await generations(['oldest-Needle', 'bob-1'])).toEqual([1, 1]);
});

test('a confirmation covers neither new runs nor those that were restarted meanwhile', async ({ page }) => {
  await open(page, '?status=failed&attribute=customer%3Dbob');
  await tickAll(page).click();
  await button(page, 'Restart from the failed step').click();
  await expect(button(page, 'Restart 3 runs')).toBeVisible();
  shop.breakStep('charge-card', 'declined', 'CARD_DECLINED');
  await call(shop.api, '/runs/bob-2/restart', { from_failure: true });
  await shop.expectStatus('bob-2', 'failed');
  await fail(['bob-4'], 'bob');
  await button(page, 'Restart 3 runs').dblclick();
  await expect(page.locator('.notice')).toContainText(
    'Restarted 2 runs of checkout. Left out bob-2: started again in the meantime.',
  );
  expect(await generations(numbered('bob', 4))).toEqual([2, 2, 2, 1]);
  await expect(page.getByRole('link', { name: 'bob-1' })).toHaveCount(0);
});

test('a restart whose answer is lost takes effect once', async ({ page }) => {
  await open(page, '?text=bob-4');
  await tickAll(page).click();
  await button(page, 'Restart from the failed step').click();
  shop.breakStep('charge-card', 'declined', 'CARD_DECLINED');
  let isLost = false;
  await page.route(/\/restart$/, async (route) => {
    if (isLost || route.request().method() !== 'POST') return route.fallback();
    isLost = true;
    await route.fetch();
    await shop.expectStatus('bob-4', 'failed');
    await route.abort();
  });
  await button(page, 'Restart 1 run').click();
  await expect(page.locator('.notice')).toContainText('Restarted 1 run of checkout.');
  shop.mendStep('charge-card');
  expect(await generations(['bob-4'])).toEqual([2]);
});

test('an action that a node refuses says so', async ({ page }) => {
  await open(page, '?text=bob-4');
  await tickAll(page).click();
  await button(page, 'Restart from the failed step').click();
  const json = { code: 'HF4004', detail: 'the API key ada has expired' };
  await page.route(/\/restart$/, (route) =>
    route.fulfill({ status: 401, contentType: 'application/problem+json', json }),
  );
  await button(page, 'Restart 1 run').click();
  await expect(page.getByText('Could not restart all runs: the API key ada has expired')).toBeVisible();
});

test('retrying runs are paused, resumed, retried and cancelled together', async ({ page }) => {
  const ids = numbered('eve', 3);
  shop.breakStep('charge-card', 'connection refused');
  for (const id of ids) await shop.start(id, { customer: 'eve' });
  for (const id of ids)
    await expect.poll(async () => (await shop.run(id)).retrying, { timeout: 30_000 }).toBe(true);
  await open(page, '?attribute=customer%3Deve');
  await expect(count(page, 'retrying 3')).toBeVisible();
  await tickAll(page).click();
  await button(page, 'Pause').click();
  await page.getByLabel('Reason').fill('the bank is down');
  await button(page, 'Pause 3 runs').click();
  for (const id of ids) await shop.expectStatus(id, 'paused');
  expect((await shop.run('eve-1')).reason).toBe('the bank is down');

  // A released address.
  await open(page, '?status=stuck&find=EVE');
  await expect(rows(page)).toHaveCount(3);
  await tick(page, 'eve-1').click();
  await button(page, 'Cancel').click();
  await button(page, 'Cancel 1 run').click();
  await shop.expectStatus('eve-1', 'cancelled');
  await expect(rows(page)).toHaveCount(2);
  await tickAll(page).click();
  await button(page, 'Resume').click();
  await button(page, 'Resume 2 runs').click();
  await expect(page.getByText('Resumed 2 runs of checkout.')).toBeVisible();

  // The step has to wait for so long that its next attempt does not come first.
  await expect
    .poll(
      async () => {
        const {
          open: [step],
        } = await shop.run('eve-2');
        if (step?.state === 'backoff' && step.due && Date.parse(step.due) > Date.now() + 10_000) return true;
      },
      { timeout: 90_000 },
    )
    .toBe(true);
  await open(page, '?activity=retrying');
  await tick(page, 'eve-2').click();
  await button(page, 'Retry now').click();
  await expect(page.getByText('charge-card runs again for 1 run.')).toBeVisible();
  shop.mendStep('charge-card');
  await button(page, 'Retry 1 run').click();
  await expect(page.getByText('Retried 1 run of checkout.')).toBeVisible();
  await shop.expectStatus('eve-2', 'completed');
});

test('the keyboard is enough to filter, select and restart', async ({ page }) => {
  await fail(numbered('kim', 3), 'kim');
  await open(page, '?status=completed');
  await bar(page).focus();
  await page.keyboard.press('Backspace');
  await expect(page).toHaveURL(/\/runs$/);
  await page.keyboard.type('kim');
  await expect(page.getByRole('option', { selected: true })).toHaveText('ID, error or attribute with “kim”');
  await expect(page.getByRole('option', { name: 'customer=kim' })).toBeVisible();
  for (const key of ['ArrowDown', 'Enter', 'Tab']) await page.keyboard.press(key);
  await expect(rows(page)).toHaveText(['kim-3', 'kim-2', 'kim-1']);
  for (const key of ['j', 'x', 'j', 'Shift+X']) await page.keyboard.press(key);
  await button(page, 'Restart from the failed step').press('Enter');
  await expect(button(page, 'Restart 2 runs')).toBeVisible();
  await page.keyboard.press('Shift+Tab');
  await page.keyboard.press('Enter');
  await expect(tickAll(page)).toBeFocused();
  expect(await generations(numbered('kim', 3))).toEqual([1, 2, 2]);
});

test('runs that a change of the code has quarantined are not resumed', async ({ page }) => {
  await shop.start('express', { delivery: 'Express', review: true });
  await expect.poll(async () => (await shop.run('express')).open[0]?.state, { timeout: 30_000 }).toBe('wait');
  await shop.stopWorkers();
  await shop.startWorker('2-as-1');
  await call(shop.api, '/runs/express/signals/review', { payload: { by: 'ada', approved: true } });
  await shop.expectStatus('express', 'quarantined');
  await open(page);
  await expect(rows(page).first()).toHaveText('express');
  await tick(page, 'express').click();
  await button(page, 'Resume').click();
  await expect(page.getByRole('dialog').getByRole('link', { name: 'Fix the deploy' })).toHaveAttribute(
    'href',
    '/workflows/checkout',
  );
  await expect(page.getByRole('dialog').getByRole('button')).toHaveText(['Close']);
});

test('among 5,000 runs, counts stay honest and a part of an ID finds the oldest', async ({ page }) => {
  test.setTimeout(360_000);
  await shop.stopWorkers();
  const ids = numbered('many', 5_000);
  const startRemaining = async () => {
    for (let id = ids.pop(); id; id = ids.pop())
      await shop.start(id, { customer: id.endsWith('50') || id.endsWith('00') ? 'round' : 'any' });
  };
  await Promise.all(Array.from({ length: 100 }, startRemaining));
  await open(page);
  await expect(count(page, 'failed 5')).toBeVisible();
  await expect(page.locator('.status-counts')).toContainText(/ready (1,000\+|5,00\d)/);
  await tickAll(page).click();
  await button(page, 'Show more').click();
  await expect(rows(page)).toHaveCount(151);
  await expect(page.getByText('Selected 51')).toBeVisible();
  await tickAll(page).click();
  await page.getByRole('button', { name: /^Select all .* that match$/ }).click();
  await expectGoodLooks(page, 'runs-many');
  await button(page, 'Pause').click();
  await expect(page.getByRole('button', { name: /^Pause 5,00\d runs$/ })).toBeVisible({
    timeout: 30_000,
  });
  await open(page, '?find=needle');
  await expect(rows(page)).toHaveText(['oldest-Needle']);
});

test('the overview and the page of the workflow count 5,000 runs, too', async ({ page }) => {
  test.setTimeout(60_000);
  for (const path of ['/', '/workflows/checkout']) {
    await page.goto(shop.api + path);
    await expect(page.locator('.summary')).toContainText(/5,00\d open runs/);
    await expectGoodLooks(page, `many${path.replaceAll('/', '-')}`);
  }
});

test('a search goes on after empty pages', async ({ page }) => {
  const empty = 3;
  await page.route(/\/api\/v1\/runs\?.*text=/, (route) => {
    const url = new URL(route.request().url());
    const passed = Number(
      url.searchParams.get('page_token')?.match(/^empty-(\d)$/)?.[1] ??
        (url.searchParams.has('page_token') ? empty : 0),
    );
    if (passed < empty) return route.fulfill({ json: { runs: [], next_page_token: `empty-${passed + 1}` } });
    if (url.searchParams.get('page_token')?.startsWith('empty')) url.searchParams.delete('page_token');
    return route.continue({ url: url.href });
  });
  await open(page, '?status=completed&text=needle');
  await expect(rows(page)).toHaveText(['oldest-Needle']);
});

test('all runs that match can be selected, also those that are not shown', async ({ page }) => {
  await open(page, '?attribute=customer%3Dround');
  await tickAll(page).click();
  await button(page, 'Select all 100 runs that match').click();
  await button(page, 'Pause').click();
  await expect(button(page, 'Pause 100 runs')).toBeVisible();
  await shop.start('late', { customer: 'round' });
  await button(page, 'Pause 100 runs').click();
  await expect(page.getByText('Paused 100 runs of checkout.')).toBeVisible({ timeout: 30_000 });
  await expect(count(page, 'paused 100')).toBeVisible();
  for (const id of ['late', 'many-51']) expect((await shop.run(id)).status).toBe('ready');
});

test('a viewer can filter, but neither select nor start runs', async ({ page, request }) => {
  const [admin, viewer] = [`hf_${'5a'.repeat(32)}`, `hf_${'7b'.repeat(32)}`];
  await call(shop.api, '/keys', { name: 'ada', role: 'admin', key: admin });
  const data = { name: 'eve', role: 'viewer', key: viewer };
  await request.post(`${shop.api}/api/v1/keys`, { headers: { authorization: `Bearer ${admin}` }, data });
  await open(page, '?text=kim');
  await page.getByLabel('API key').fill(viewer);
  await button(page, 'Sign in').click();
  await expect(rows(page)).toHaveCount(3);
  await expect(page.getByRole('checkbox')).toHaveCount(0);
  await expect(button(page, 'Cancel')).toHaveCount(0);
  await expect(page.getByRole('link', { name: 'Start a run' })).toHaveCount(0);
});
