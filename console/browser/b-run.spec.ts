/** The page of one run: the panel of a step, earlier generations, long errors and long journals. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, type Page, test } from '@playwright/test';
import { API, call, expectStatus, startWaitingOrder } from './api';
import { PROGRAM, SHORT } from './cluster';
import { expectGoodLooks } from './looks';
import { useShop } from './shop';

const shop = useShop();
const FRAME =
  ' at com.example.erp.sync.CustomerMasterDataSynchronizationServiceImpl.synchronizeAllRecords(Sync.java:1423)';
const LONG_ERROR = `<b>refused</b> on try {attempt}${FRAME.repeat(18)} and so it ends`;
const LINES = Array.from({ length: 300 }, (_, index) => ({ sku: `sku-${index}`, units: 1 }));

test.describe.configure({ timeout: 60_000 });
test.beforeAll(async () => {
  await shop.startWorker('1');
});
test.afterEach(() => shop.mendStep('charge-card'));

const panelOf = (page: Page) => page.locator('.step-panel');
const laneOf = (page: Page, name: string) => page.locator('.lane', { hasText: name });
const attemptsIn = (page: Page) => page.locator('.attempts tbody tr');

/** Starts a run, and returns when its charge has failed so many times. */
async function startRetrying(id: string, error: string, failures: number, cart = {}) {
  shop.breakStep('charge-card', error);
  await shop.start(id, cart);
  const attempts = async () => (await shop.run(id)).open[0]?.attempt ?? 0;
  await expect.poll(attempts, { timeout: 30_000 }).toBeGreaterThan(failures);
}

async function startDeclined(id: string) {
  await startRetrying(id, 'timeout on try {attempt}', 2);
  shop.breakStep('charge-card', 'no funds', 'CARD_DECLINED');
  await shop.expectStatus(id, 'failed');
  shop.mendStep('charge-card');
}

test('the error of the third attempt is one click away, and outlives the success of the step', async ({
  page,
}) => {
  await startRetrying('third', 'refused on try {attempt}', 3);
  await page.goto(`${shop.api}/runs/third`);
  await laneOf(page, 'charge-card').getByText('charge-card').click();
  await expect(page).toHaveURL(/\/runs\/third\?step=1$/);
  await expect(panelOf(page).locator('.badge').first()).toHaveText('retrying');
  await expect(attemptsIn(page).nth(2).getByRole('cell')).toHaveText([
    '3',
    /\d\d:\d\d:\d\d/,
    /\d m?s/,
    /\d m?s/,
    /\w/,
    'refused on try 3',
  ]);
  shop.mendStep('charge-card');
  await shop.expectStatus('third', 'completed');
  await expect(attemptsIn(page).last()).toContainText('completed');
  // The address is enough, at any node.
  await page.goto(`${shop.nodes[1]?.api}/runs/third?step=1`);
  await expect(attemptsIn(page).nth(2)).toContainText('refused on try 3');
  await expect(panelOf(page).locator('.step-data .payload')).toHaveText([
    /customer.*"ada"/,
    /charge-card done for ada/,
  ]);
});

test('the traceback of an attempt is one more click away', async ({ page }) => {
  await startDeclined('traced');
  // The worker of these tests is written in Rust, which sends none.
  const traceback = `Traceback (most recent call last):\n  File "/srv/shop/payments.py", line 7, in charge\n    <b>bank</b>.charge(order)\nTimeoutError`;
  await page.route('**/attempts?*', async (route) => {
    const json = await (await route.fetch()).json();
    json.attempts[0].traceback = traceback;
    await route.fulfill({ json });
  });
  await page.goto(`${shop.api}/runs/traced?step=1`);
  await expect(attemptsIn(page).getByText('Traceback', { exact: true })).toHaveCount(1);
  await attemptsIn(page).getByText('Traceback', { exact: true }).click();
  await expect(attemptsIn(page).first().locator('pre')).toHaveText(traceback);
  await expectGoodLooks(page, 'traceback');
});

test('a run whose step fails is shown as retrying', async ({ page }) => {
  await startRetrying('failing', 'connection refused', 1);
  await page.goto(`${shop.api}/runs/failing`);
  await expect(page.locator('.run-head .badge')).toHaveText('retrying');
  await expect(page).toHaveTitle('failing retrying · Holdfast');
});

test('the keyboard opens a step, enters its panel and closes it', async ({ page }) => {
  await shop.start('keys');
  await shop.expectStatus('keys', 'completed');
  await page.goto(`${shop.api}/runs/keys`);
  await expect(page.locator('.lane')).toHaveCount(3);
  const heading = panelOf(page).getByRole('heading', { level: 2 });
  for (const key of ['j', 'j', 'Enter']) await page.keyboard.press(key);
  await expect(heading).toHaveText('charge-card #1');
  for (const key of ['k', 'Enter']) await page.keyboard.press(key);
  await expect(heading).toHaveText('reserve-stock #0');
  await page.keyboard.press('Tab');
  await expect(panelOf(page).getByRole('button', { name: 'Close' })).toBeFocused();
  await panelOf(page).getByRole('button', { name: 'Restart from here…' }).press('Enter');
  await expect(page.getByLabel('Restart from')).toBeFocused();
  await page.keyboard.press('Escape');
  await expect(page.getByRole('dialog')).toHaveCount(0);
  await expect(heading).toBeVisible();
  await page.keyboard.press('Escape');
  await expect(page).toHaveURL(/\/runs\/keys$/);
  await expect(laneOf(page, 'reserve-stock')).toBeFocused();
  await page.getByLabel('Table view').check();
  await page.getByRole('link', { name: 'Step ship-parcel' }).click();
  await expect(heading).toHaveText('ship-parcel #2');
});

test('errors of 2 KB and 300 order lines fit on a phone, and can be read in full', async ({ page }) => {
  const customer = 'Großhandelsgesellschaft für landwirtschaftliche Erzeugnisse Müller-Lüdenscheidt & Söhne';
  await startRetrying('long', LONG_ERROR, 3, { lines: LINES, customer });
  await call(shop.api, '/runs/long/pause', { reason: LONG_ERROR });
  await page.goto(`${shop.api}/runs/long`);
  await expect(page.locator('.summary')).toContainText('<b>refused</b>');
  await expect(page.locator('.summary')).not.toContainText('and so it ends');
  await page.setViewportSize({ width: 360, height: 640 });
  await laneOf(page, 'charge-card').click();
  await expect(panelOf(page).locator('.step-error')).toBeInViewport();
  await expect(panelOf(page).locator('.step-error')).toContainText('and so it ends');
  await expectGoodLooks(page, 'long-error');
  await panelOf(page).getByText('300 items').click();
  await panelOf(page).getByRole('button', { name: '200 more' }).click();
  await expect(panelOf(page).getByText('sku-299')).toBeVisible();
  await attemptsIn(page).nth(2).getByRole('button', { name: 'Show all' }).click();
  await expect(attemptsIn(page).nth(2)).toContainText(LONG_ERROR.replace('{attempt}', '3'));
  await page.locator('.summary').getByRole('button', { name: 'Show all' }).click();
  await expect(page.locator('.summary')).toContainText('and so it ends');
  await page.setViewportSize({ width: 360, height: 640 });
  expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(360);
});

test('a step is retried from its panel, which keeps its first and last errors, and gets an outcome there', async ({
  page,
}) => {
  await startRetrying('by-hand', 'refused on try {attempt}', 1);
  await page.goto(`${shop.api}/runs/by-hand?step=1`);
  const request = page.waitForRequest(/\/retry$/);
  // Without these clicks, fifteen attempts take minutes.
  await expect(async () => {
    await panelOf(page).getByRole('button', { name: 'Retry now' }).press('Enter');
    expect((await shop.run('by-hand')).open[0]?.attempt).toBeGreaterThan(15);
  }).toPass({ intervals: [300] });
  expect((await request).postDataJSON()).toEqual({ step: 'charge-card' });
  await expect(panelOf(page)).toContainText('The cluster keeps the first 3 and the last 10 that failed.');
  await expect(panelOf(page)).toContainText(/refused on try 3\s*Attempts 4 to \d+ are not stored/);
  await expectGoodLooks(page, 'step-retrying');
  await panelOf(page).getByRole('button', { name: 'Set outcome…' }).click();
  await page.getByLabel('Outcome', { exact: true }).selectOption('complete');
  await page.getByLabel('Output', { exact: true }).fill('"paid by phone"');
  await page.getByLabel('Your name').fill('Ada');
  await page.getByRole('button', { name: 'Save outcome' }).click();
  await expect(panelOf(page).locator('.step-data')).toContainText('"paid by phone"');
});

test(
  'a run is restarted from the panel, and its earlier generation keeps its journal and errors',
  SHORT,
  async ({ page }) => {
    await startDeclined('declined');
    await page.goto(`${shop.api}/runs/declined?step=1`);
    await expect(panelOf(page).locator('.step-error')).toContainText('CARD_DECLINED: no funds');
    await panelOf(page).getByRole('button', { name: 'Restart from here…' }).click();
    await expect(page.getByRole('dialog').getByRole('listitem')).toHaveText([/charge-card #1/]);
    await page.getByRole('button', { name: 'Restart run' }).click();
    await expect(page.locator('.run-head')).toContainText(/completed.*generation 2/);
    await expect(attemptsIn(page).last()).toContainText('completed');
    await expect(page.locator('.journal')).not.toContainText('Workflow failed');
    await panelOf(page).getByRole('link', { name: 'generation 1' }).click();
    await expect(page).toHaveURL(/\?step=1&generation=1$/);
    await expect(page.locator('.summary')).toContainText('Generation 1 failed · CARD_DECLINED');
    await expect(attemptsIn(page).first()).toContainText('timeout on try 1');
    await expect(attemptsIn(page).last()).toContainText('CARD_DECLINED: no funds');
    await expect(page.locator('.journal')).toContainText('Workflow failed');
    await expect(page.getByRole('button', { name: /Restart/ })).toHaveCount(0);
    await expectGoodLooks(page, 'earlier-generation');
    await page.getByRole('link', { name: 'Open the current generation' }).click();
    await expect(page.getByRole('link', { name: 'Open generation 1' })).toBeVisible();
    // The page still follows the run.
    await call(shop.api, '/runs/declined/restart', { from: '#2' });
    await expect(page.locator('.run-head')).toContainText(/completed.*generation 3/);
    await expect(laneOf(page, 'ship-parcel').locator('.period.leased')).toHaveCount(1);
  },
);

test('an address with a step or a generation that does not exist says so', async ({ page }) => {
  await shop.start('plain');
  await page.goto(`${shop.api}/runs/plain?step=77`);
  await expect(panelOf(page)).toContainText('The journal has no such step.');
  await page.goto(`${shop.api}/runs/plain?generation=7`);
  await expect(page.locator('.summary')).toContainText(/generation 7.*Open the current generation/);
  await page.goto(`${shop.api}/runs/plain?generation=x&step=-1`);
  await expect(page.locator('.journal')).toBeVisible();
  await expect(panelOf(page)).toHaveCount(0);
});

test('a completed run is restarted only from a point that was chosen, or run again with changes', async ({
  page,
}) => {
  await shop.start('paid');
  await shop.expectStatus('paid', 'completed');
  await page.goto(`${shop.api}/runs/paid`);
  await expect(page.getByRole('link', { name: 'Run again…' })).toHaveAttribute('href', '/start#again=paid');
  await page.getByRole('button', { name: 'Restart…' }).click();
  await page.getByRole('button', { name: 'Restart run' }).click();
  await expect(page.locator('dialog select:invalid')).toBeFocused();
  await page.getByLabel('Restart from').selectOption('The beginning');
  await expect(page.getByRole('dialog')).toContainText('charge-card #1: completed, so it happens twice');
  await expectGoodLooks(page, 'restart-dialog');
  await page.keyboard.press('Escape');
  await laneOf(page, 'ship-parcel').click();
  await page.getByRole('button', { name: 'Restart from here…' }).click();
  await expect(page.getByRole('dialog').getByRole('listitem')).toHaveText([/ship-parcel #2/]);
  expect((await shop.run('paid')).generation).toBe(1);
});

test('a rejection has a red cross on the timeline and in the journal', async ({ page }) => {
  await shop.start('unwanted', { review: true });
  await page.goto(`${shop.api}/runs/unwanted`);
  await page.getByRole('button', { name: 'Reject…' }).click();
  await page.getByLabel('Your name').fill('Ada');
  await page.getByRole('button', { name: 'Reject', exact: true }).click();
  await expect(laneOf(page, 'review').locator('.tone-error .icon-cross')).toBeVisible();
  const line = page.locator('.journal li', { hasText: 'rejected by Ada' });
  await expect(line.locator('.tone-error .icon-cross')).toBeVisible();
  await laneOf(page, 'review').click();
  await expect(panelOf(page)).toContainText(/rejected.*Ship the cart of ada\?.*"approved": false/);
});

test('a large input is loaded on request, also that of an earlier generation', async ({ page }) => {
  await shop.start('large', { note: 'x'.repeat(300_000) });
  await shop.expectStatus('large', 'completed');
  await call(shop.api, '/runs/large/restart', { from: '#2' });
  await page.goto(`${shop.api}/runs/large?generation=1`);
  const request = page.waitForRequest(/\?input=true&without_output=true&generation=1$/);
  await page.getByRole('button', { name: 'Show', exact: true }).click();
  await request;
  await expect(page.getByRole('button', { name: 'more characters' })).toBeVisible();
});

test('a journal that a node refuses is not shown as an empty one', async ({ page }) => {
  await shop.start('refused');
  const json = { code: 'HF3002', detail: 'unknown field newest' };
  await page.route(/\/journal\?/, (route) => route.fulfill({ status: 422, json }));
  await page.goto(`${shop.api}/runs/refused`);
  await expect(page.getByText('Could not load the journal: unknown field newest')).toBeVisible();
  await expect(page.getByText('No events yet.')).toHaveCount(0);
});

test('an undo opens the panel of its step, which lists the attempts of both', async ({ page }) => {
  await startWaitingOrder('refunded');
  await call(API, '/runs/refunded/cancel', {});
  await expectStatus('refunded', 'cancelled');
  await page.goto(`${API}/runs/refunded`);
  await laneOf(page, 'refund-payment').click();
  await expect(panelOf(page).getByRole('heading', { level: 2 })).toContainText('charge-payment');
  await expect(page.getByRole('table', { name: 'Attempts of the undo refund-payment' })).toContainText(
    'completed',
  );
});

test('a long journal shows its newest rows, and earlier ones on request', async ({ page }) => {
  // The workflows of the benchmarks have as many steps as their input says.
  const worker = spawn(PROGRAM, ['--endpoints', shop.api, 'bench', 'worker'], { stdio: 'ignore' });
  const exit = once(worker, 'exit');
  try {
    await expect(() => call(shop.api, '/runs', { workflow: 'bench-steps', id: 'many', input: 230 })).toPass();
    await shop.expectStatus('many', 'completed');
  } finally {
    worker.kill();
    await exit;
  }
  // With short pages, this journal has to be read in several parts, as one of thousands of rows has.
  await page.route(/\/journal\?/, (route) =>
    route.continue({ url: `${route.request().url()}&page_size=100` }),
  );
  await page.goto(`${shop.api}/runs/many`);
  const rows = page.locator('.journal tbody tr');
  await expect(rows).toHaveCount(200);
  await expect(rows.last()).toContainText('Workflow completed');
  await page.getByRole('button', { name: 'Show earlier rows' }).click();
  await expect(rows).toHaveCount((await shop.run('many')).journal_rows);
  await expect(page.getByRole('button', { name: 'Show earlier rows' })).toHaveCount(0);
});

test('the times of a schedule are written for people, and its input stays as it is', async ({ page }) => {
  const input = {
    customer: 'ada',
    lines: [],
    delivery: 'Standard',
    review: false,
    note: '2026-12-23T09:00:00+01:00',
  };
  const timing = { cron: '0 9 29 2 *', zone: 'Europe/Berlin' };
  await call(shop.api, '/schedules', { name: 'leap', workflow: 'checkout', input, ...timing });
  await page.goto(`${shop.api}/schedules/leap`);
  await expect(page.getByText(/^\w{3}, 29 Feb \d{4}, 09:00 UTC\+1$/)).toHaveCount(10);
  await expect(page.locator('.payload')).toContainText(input.note);
});

// The last two tests change the workers and the access for good.
test('a run that is quarantined after a change of the code leads to its workflow', async ({ page }) => {
  await shop.start('express', { delivery: 'Express', review: true });
  await expect.poll(async () => (await shop.run('express')).open[0]?.name).toBe('review');
  await shop.stopWorkers();
  await shop.startWorker('2-as-1');
  await call(shop.api, '/runs/express/signals/review', { payload: { by: 'Ada', approved: true } });
  await shop.expectStatus('express', 'quarantined');
  await page.goto(`${shop.api}/runs/express`);
  await expect(page.getByRole('link', { name: 'Fix the deploy' })).toHaveAttribute(
    'href',
    '/workflows/checkout',
  );
  await expect(page.getByRole('button', { name: 'Resume' })).toHaveCount(0);
});

test('a viewer without payloads sees the attempts, but no quotes, payloads or actions', async ({ page }) => {
  await startRetrying('private', 'card "4242" was refused', 1);
  const [admin, viewer] = ['5a', '7b'].map((digits) => `hf_${digits.repeat(32)}`);
  await call(shop.api, '/keys', { name: 'ada', role: 'admin', key: admin });
  const headers = { authorization: `Bearer ${admin}` };
  await page.request.post(`${shop.api}/api/v1/keys`, {
    headers,
    data: { name: 'eve', role: 'viewer', key: viewer },
  });
  await page.goto(`${shop.api}/runs/private?step=1`);
  await page.getByLabel('API key').fill(viewer ?? '');
  await page.getByRole('button', { name: 'Sign in' }).click();
  await expect(attemptsIn(page).first()).toContainText('card');
  await expect(panelOf(page)).toContainText('does not permit to see payloads');
  await expect(page.locator('main')).not.toContainText('4242');
  await expect(page.getByRole('button', { name: /Retry now|Set outcome/ })).toHaveCount(0);
});
