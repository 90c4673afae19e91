/** People start runs, run them again with changes, and answer their questions in the inbox. */
import { expect, type Page, test } from '@playwright/test';
import type { Answer, Run } from '../src/api/types';
import { runAgainHref, startHref } from '../src/lib/links/start-link';
import { call } from './api';
import { SHORT } from './cluster';
import { expectGoodLooks } from './looks';
import { useShop } from './shop';

const shop = useShop();
test.beforeAll(() => shop.startWorker('1'));
test.describe.configure({ timeout: 40_000 });

const CART = { customer: 'ada', lines: [{ sku: 'widget', units: 2 }], delivery: 'Standard', review: false };
const LINES = Array.from({ length: 300 }, (_, index) => ({ sku: `sku-${index}`, units: index + 1 }));
const STARTS = /\/api\/v1\/runs$/;

const field = (page: Page, name: string) => page.getByLabel(name, { exact: true });
const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });
const line = (page: Page, index: number) => page.getByRole('group', { name: `lines.${index}`, exact: true });

function openLink(page: Page, input: object, rest = {}) {
  return page.goto(shop.api + startHref({ workflow: 'checkout', input: JSON.stringify(input), ...rest }));
}

/** The run whose page has opened. */
async function shownRun(page: Page): Promise<Run> {
  await expect(page).toHaveURL(/\/runs\/[^/]+$/);
  return call(shop.api, `${new URL(page.url()).pathname}?input=true`);
}

async function countRuns(): Promise<number> {
  return (await call<Answer<'get', '/runs'>>(shop.api, '/runs?page_size=500')).runs.length;
}

test('a run is started with the keyboard alone, from the fields of its type', SHORT, async ({ page }) => {
  await page.goto(shop.api);
  await expect(page.getByText('Connected to')).toBeVisible();
  await page.keyboard.press('n');
  await expect(page.getByRole('heading', { name: 'Start a run' })).toBeFocused();
  await expect(field(page, 'customer')).toBeVisible();
  // Each text follows a Tab. An empty one skips a control, and a line break presses a button.
  await page.keyboard.press('Tab');
  const type = async (...texts: string[]) => {
    for (const text of texts) {
      await page.keyboard.press('Tab');
      await page.keyboard.type(text);
    }
  };
  await type('Müller "M"', '', '\n');
  await expect(field(page, 'sku')).toBeFocused();
  await page.keyboard.type('1001');
  await type('3', '', '', 'E', 'N', '', '', 'typed-1', 'acme', 'customer=müller\nrush=true');
  await expectGoodLooks(page, 'start');
  await type('\n');
  const run = await shownRun(page);
  expect(run).toMatchObject({ id: 'typed-1', attributes: { customer: 'müller', rush: true } });
  expect(run.tenant).toBe('acme');
  const lines = [{ sku: '1001', units: 3 }];
  expect(run.input).toEqual({ customer: 'Müller "M"', lines, delivery: 'Express', review: false });
  await shop.expectStatus('typed-1', 'completed');
});

test('a link fills in the form and starts nothing, and no request has its values', async ({ page }) => {
  const requests: string[] = [];
  page.on('request', (request) => requests.push(`${request.method()} ${request.url()}`));
  const before = await countRuns();
  await openLink(page, { ...CART, customer: 'secret' }, { id: 'linked' });
  await expect(field(page, 'customer')).toHaveValue('secret');
  await field(page, 'note').fill('a & b');
  await expect(page).toHaveURL(/\/start#.*note/);
  await page.reload();
  await expect(field(page, 'note')).toHaveValue('a & b');
  await expect(field(page, 'Run ID')).toHaveValue('linked');
  // Another link in the same tab. A field that the type does not have is shown, too.
  await openLink(page, { customer: 'bob', admin: true });
  await expect(field(page, 'customer')).toHaveValue('bob');
  await expect(field(page, 'admin')).toHaveValue('true');
  expect(requests.filter((request) => /^POST|^[^#]*secret/.test(request))).toEqual([]);
  expect(await countRuns()).toBe(before);
});

test('a double click starts one run', async ({ page }) => {
  const before = await countRuns();
  await openLink(page, CART);
  await button(page, 'Start run').dblclick();
  expect((await shownRun(page)).id).toMatch(/^checkout-\w+$/);
  expect(await countRuns()).toBe(before + 1);
});

test('a start whose answer is lost starts no second run, even after a reload', async ({ page }) => {
  const before = await countRuns();
  await openLink(page, CART);
  // The node gets the request, and the page gets no answer.
  await page.route(STARTS, (route) => route.fetch(), { times: 1 });
  await button(page, 'Start run').click();
  await expect.poll(countRuns).toBe(before + 1);
  await page.reload();
  await button(page, 'Start run').click();
  await expect(page.getByText('No second run was started.')).toBeVisible();
  expect(await countRuns()).toBe(before + 1);
});

test('a refused start says why in the form, and keeps what was typed', async ({ page }) => {
  await shop.start('taken');
  await openLink(page, CART, { id: 'taken', attributes: 'ada' });
  await button(page, 'Start run').click();
  await expect(page.getByRole('alert')).toContainText('use a form like customer=ada');
  await field(page, 'Attributes').fill('');
  await button(page, 'Start run').click();
  await expect(page.getByRole('alert')).toContainText('taken');
  await field(page, 'Run ID').fill('');
  await field(page, 'units').fill('9007199254740993');
  const request = page.waitForRequest(STARTS);
  await button(page, 'Start run').click();
  expect((await request).postData()).toContain('"units":9007199254740993');
  await expect(page.getByRole('alert')).toContainText(/lines.0.units.*whole number/);
  await expectGoodLooks(page, 'start-refused');
});

test('the fields and the JSON show the same value, and invalid JSON is not sent', async ({ page }) => {
  await openLink(page, CART);
  await field(page, 'customer').fill('bob');
  await field(page, 'Enter as JSON').check();
  const json = page.getByRole('textbox', { name: 'Input' });
  await expect(json).toHaveValue(/"customer": "bob"/);
  await json.fill('{"customer": ');
  await expect(page.getByText('Invalid JSON')).toBeVisible();
  await expect(field(page, 'Enter as JSON')).toBeDisabled();
  expect(await json.evaluate((element) => element.matches(':invalid'))).toBe(true);
  await json.fill(JSON.stringify({ ...CART, customer: 'eve' }));
  await field(page, 'Enter as JSON').uncheck();
  await expect(field(page, 'customer')).toHaveValue('eve');
});

test('an enum with values and an optional object have fields, too', async ({ page }) => {
  const text = { type: ['string'] };
  const properties = {
    payment: { 'x-words': ['cash'], 'x-variants': ['card'] },
    gift: { type: ['object', 'null'], required: ['to'], properties: { to: text } },
    tags: { type: ['array'], items: text },
  };
  const versions = [{ version: 1, input_schema: { required: ['payment'], properties } }];
  const json = { workflows: [{ name: 'pay', current: 1, versions }] };
  await page.route(/\/api\/v1\/workflows$/, (route) => route.fulfill({ json }));
  await page.route(STARTS, (route) => route.fulfill({ status: 400, json: { detail: 'only a test' } }));
  await page.goto(`${shop.api}/start`);
  await expect(page.getByText('It has no worker')).toBeVisible();
  await field(page, 'payment').selectOption('card');
  await field(page, 'card').fill('{"fee": 1.50}');
  await button(page, 'Add gift').click();
  await field(page, 'to').fill('bob');
  await button(page, 'Add to tags').click();
  await field(page, 'tags').fill('red');
  await expectGoodLooks(page, 'start-nested');
  const request = page.waitForRequest(STARTS);
  await button(page, 'Start run').click();
  expect((await request).postData()).toContain(
    '"input":{"payment":{"card":{"fee": 1.50}},"gift":{"to":"bob"},"tags":["red"]}',
  );
});

test('a run with 300 order lines is run again, and only its changes are marked', async ({
  page,
  request,
}) => {
  const input = JSON.stringify({ ...CART, lines: LINES }).replace('{', '{"cents":9007199254740993,');
  const rest = '"attributes":{"sku":"4711"},"serial_key":"ada","priority":5,"tenant":"acme","timeout":"3d"';
  const data = Buffer.from(`{"workflow":"checkout","id":"large","input":${input},${rest}}`);
  await request.post(`${shop.api}/api/v1/runs`, { data, headers: { 'content-type': 'application/json' } });
  await page.goto(shop.api + runAgainHref('large'));
  await expect(field(page, 'customer')).toHaveValue('ada');
  await expect(page.locator('.changed')).toHaveCount(0);
  await field(page, 'delivery').selectOption('Express');
  await page.getByText('300 items').click();
  await button(page, 'Remove lines.0').click();
  await line(page, 211).getByLabel('units').fill('');
  // An invalid field shows itself, even in a folded list.
  await page.getByText('299 items, was 300 items').click();
  await button(page, 'Start run').click();
  await expect(line(page, 211).getByLabel('units')).toBeFocused();
  await page.keyboard.type('7');
  await expect(page.getByText('Changed: lines, lines.211.units, delivery', { exact: true })).toBeVisible();
  await expect(page.locator('.field.changed .hint')).toHaveText(['Was 213', 'Was Standard']);
  await expect(page).toHaveURL(/units%22%3A7%7D%2C%7B%22sku%22%3A%22sku-213/);
  await page.reload();
  await expect(page.locator('.field.changed')).toHaveCount(2);
  await button(page, 'Start run').click();
  const run = await shownRun(page);
  const lines = LINES.slice(1).with(211, { sku: 'sku-212', units: 7 });
  expect(run).toMatchObject({ attributes: { sku: '4711' }, serial_key: 'ada', priority: 5, timeout: '3d' });
  await expect(page.locator('.run-facts')).toContainText('tenant acme');
  expect(run.input).toMatchObject({ delivery: 'Express', lines });
  const stored = await request.get(`${shop.api}/api/v1/runs/${run.id}?input=true`);
  expect(await stored.text()).toContain('"cents":9007199254740993');
  expect((await shop.run('large')).generation).toBe(1);
});

test('the changes of a run that is run again are readable on every screen', async ({ page }) => {
  await shop.start('small', { lines: LINES.slice(0, 12) });
  await page.goto(shop.api + runAgainHref('small'));
  await field(page, 'customer').fill('bob');
  await page.getByText('12 items').click();
  await line(page, 1).getByLabel('units').fill('9');
  await field(page, 'Attributes').fill('customer=bob');
  await expect(page.locator('.field.changed')).toHaveCount(3);
  await page.evaluate(() => scrollTo(0, 0));
  await expectGoodLooks(page, 'again');
});

test('an encoded input is not sent again as if it were JSON', async ({ page }) => {
  await shop.start('encoded');
  const json = { ...(await shop.run('encoded')), input: { $base64: 'AP8=' } };
  await page.route(/\/api\/v1\/runs\/encoded\?/, (route) => route.fulfill({ json }));
  await page.goto(shop.api + runAgainHref('encoded'));
  await expect(page.getByText('so enter it again')).toBeVisible();
  await expect(field(page, '$base64')).toHaveCount(0);
});

test('the error of a dialog is shown in it, and goes away with it', async ({ page }) => {
  await page.goto(`${shop.api}/schedules`);
  await button(page, 'Add schedule…').click();
  await field(page, 'Name').fill('reorder');
  await field(page, 'Workflow').fill('checkout');
  await field(page, 'Times').fill('every day');
  const error = page.getByText('Could not add schedule reorder');
  for (const _ of ['first try', 'second try']) {
    const refusal = page.waitForResponse(/\/api\/v1\/schedules$/);
    await button(page, 'Save').click();
    await refusal;
    await expect(page.locator('dialog').getByRole('alert')).toBeInViewport();
    await expect(error).toHaveCount(1);
  }
  await expectGoodLooks(page, 'dialog-error');
  await page.keyboard.press('Escape');
  await expect(error).toHaveCount(0);
});

/** Starts a checkout for each customer, whose name is also its ID, and opens the inbox with their questions. */
async function openInbox(page: Page, ...customers: string[]) {
  for (const customer of customers) {
    await shop.start(customer, { customer, review: true, lines: LINES });
    await shop.expectStatus(customer, 'waiting');
  }
  await page.goto(`${shop.api}/waits`);
  await expect(page.getByRole('article')).toHaveCount(customers.length);
}

const question = (page: Page, customer: string) =>
  page.getByRole('article', { name: `Ship the cart of ${customer}?` });

test(
  'keys approve and reject one question after the other, and each leaves a link',
  SHORT,
  async ({ page }) => {
    await openInbox(page, 'kim', 'lea', 'max');
    await expect(question(page, 'kim')).toContainText('customer kim lines 300 items delivery Standard');
    await page.keyboard.type('ja');
    await expect(field(page, 'Your name')).toBeFocused();
    await page.keyboard.type('Ada\n');
    await expect(question(page, 'lea').getByRole('link')).toBeFocused();
    await page.keyboard.press('r');
    await expect(field(page, 'Reason')).toBeFocused();
    await page.keyboard.type('too heavy\n');
    await expect(page.locator('.question')).toHaveText([
      /kim.*Approved by Ada.*completed/,
      /lea.*Rejected by Ada.*failed/,
      /max/,
    ]);
    await question(page, 'max').locator('summary').click();
    await expect(question(page, 'max')).toContainText('sku-99');
    await expectGoodLooks(page, 'inbox-unfolded');
    await page.keyboard.press('a');
    await page.keyboard.press('Enter');
    await expect(page.getByText('No pending approvals.')).toBeVisible();
    await page.locator('.question').getByRole('link', { name: 'lea' }).click();
    expect((await shownRun(page)).failure?.message).toBe('by Ada');
  },
);

test('several questions are answered at once, and only the selected ones', async ({ page }) => {
  await openInbox(page, 'ann', 'ben', 'cat', 'dan');
  await page.keyboard.type('jxjjx');
  await expect(page.getByText('2 selected')).toBeVisible();
  await expectGoodLooks(page, 'inbox');
  await page.keyboard.press('a');
  await expect(page.locator('dialog li')).toHaveText([/^ann/, /^cat/]);
  await field(page, 'Your name').fill('Ada');
  await expectGoodLooks(page, 'inbox-several');
  await button(page, 'Approve 2 requests').click();
  await expect(page.getByText('Approved 2 requests as Ada.')).toBeVisible();
  for (const id of ['ann', 'cat']) await shop.expectStatus(id, 'completed');
  for (const id of ['ben', 'dan']) expect((await shop.run(id)).status).toBe('waiting');
  await field(page, 'Select all').check();
  await page.keyboard.press('r');
  await button(page, 'Reject 2 requests').click();
  for (const id of ['ben', 'dan']) await shop.expectStatus(id, 'failed');
});

test('if one of several answers is refused, the others count, and only that one is left', async ({
  page,
}) => {
  await openInbox(page, 'eva', 'fay', 'gus');
  await field(page, 'Select all').check();
  await page.keyboard.press('a');
  await field(page, 'Your name').fill('Ada');
  const json = { detail: 'it is too late' };
  await page.route(/\/api\/v1\/waits\/./, (route) => route.fulfill({ status: 409, json }), { times: 1 });
  await button(page, 'Approve 3 requests').click();
  await expect(page.getByRole('alert')).toContainText('2 done, 1 left. eva: it is too late');
  await expect(page.locator('dialog h2')).toHaveText('Ship the cart of eva?');
  await button(page, 'Approve').click();
  for (const id of ['eva', 'fay', 'gus']) await shop.expectStatus(id, 'completed');
});

test('the inbox leads to the workflow if a run is quarantined after a code change', async ({ page }) => {
  await shop.start('diverged', { delivery: 'Express', review: true });
  await shop.expectStatus('diverged', 'waiting');
  await shop.stopWorkers();
  await shop.startWorker('2-as-1');
  await call(shop.api, '/runs/diverged/signals/review', { payload: { by: 'ada', approved: true } });
  await shop.expectStatus('diverged', 'quarantined');
  await page.goto(`${shop.api}/waits`);
  await expect(page.getByRole('link', { name: 'Fix the deploy' })).toHaveAttribute(
    'href',
    '/workflows/checkout',
  );
  await expect(button(page, 'Resume')).toHaveCount(0);
});

// This test comes last, because the others have no API key.
test('a viewer can neither start nor answer, and sees no input in the inbox', async ({ page, request }) => {
  await openInbox(page, 'zoe');
  const [admin, viewer] = [`hf_${'5a'.repeat(32)}`, `hf_${'7b'.repeat(32)}`];
  await call(shop.api, '/keys', { name: 'ada', role: 'admin', key: admin });
  const data = { name: 'eve', role: 'viewer', key: viewer };
  await request.post(`${shop.api}/api/v1/keys`, { headers: { authorization: `Bearer ${admin}` }, data });
  await page.reload();
  await page.getByLabel('API key').fill(viewer);
  await button(page, 'Sign in').click();
  await expect(question(page, 'zoe').locator('summary')).toHaveText('customer zoe');
  await expect(page.locator('main').locator('button, input')).toHaveCount(0);
  await openLink(page, CART);
  await expect(page.getByText('This needs the role of an operator')).toBeVisible();
  await expect(button(page, 'Start run')).toHaveCount(0);
});
