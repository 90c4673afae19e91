/** People read the state and the requests of entities and loops, and repair them. */
import { readFileSync } from 'node:fs';
import { expect, type Page, test } from '@playwright/test';
import { SHORT } from './cluster';
import { expectGoodLooks } from './looks';
import { useShop } from './shop';

const shop = useShop();
test.beforeAll(() => shop.startDeskWorker());
test.describe.configure({ timeout: 60_000 });

const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });
const rows = (page: Page) => page.locator('.request > button');
const state = (page: Page) => page.locator('.entity-state');
const steps = (page: Page) => page.locator('.request-steps li');
const request = (...words: string[]) => shop.holdfast('run', 'request', ...words);

async function openAccount(page: Page, id: string) {
  await request(id, 'deposit', '500', '--start', 'account');
  await page.goto(`${shop.api}/runs/${id}`);
  await expect(state(page)).toContainText('"cents": 500');
}

test(
  'an entity shows its state, and each request with its input, outcome and steps',
  SHORT,
  async ({ page }) => {
    await openAccount(page, 'ada');
    await button(page, 'Send request…').click();
    await expect(page.getByRole('dialog')).toContainText('The entity handles deposit and pay.');
    await page.getByLabel('Input', { exact: true }).fill('-5');
    await button(page, 'Send').click();
    await expect(page.locator('.request-status')).toContainText('AMOUNT');
    await button(page, 'Close').click();
    await request('ada', 'pay', 'bob', '--no-wait');
    const bar = page.locator('.lane .period.leased');
    const running = await bar.evaluate((element) => getComputedStyle(element).backgroundColor);
    shop.cue('bob', 'return');
    await expect(rows(page)).toHaveText([
      /^paybobreplied 400\d/,
      /^deposit-5refused AMOUNT/,
      /^deposit500replied 500\d/,
    ]);
    await expect(bar).not.toHaveCSS('background-color', running);
    await expect(state(page)).toContainText('"cents": 400');
    await expect(page.locator('.journal')).not.toContainText(/[0-9a-f]{12}/);
    await rows(page).first().click();
    await expect(steps(page)).toHaveText([/^performcompleted/, /^Request deposit to bobcompleted/]);
    await expectGoodLooks(page, 'entity');
  },
);

test('a request links to the run that it waits for, and can be refused', async ({ page }) => {
  await request('frozen', 'deposit', '1', '--start', 'account');
  await shop.holdfast('run', 'pause', 'frozen');
  await openAccount(page, 'payer');
  shop.cue('frozen', 'return');
  await request('payer', 'pay', 'frozen', '--no-wait');
  await request('payer', 'deposit', '7', '--no-wait');
  await expect(page.locator('.run-facts').getByRole('link', { name: 'frozen' })).toHaveAttribute(
    'href',
    '/runs/frozen',
  );
  await expect(rows(page).locator('.badge')).toHaveText(['queued', 'received', 'replied']);
  await rows(page).nth(1).click();
  await steps(page).last().getByRole('link').first().click();
  await expectGoodLooks(page, 'entity-waiting');
  await button(page, 'Refuse…').click();
  await page.getByLabel('Reason').fill('wrong account');
  await button(page, 'Refuse request').click();
  await expect(rows(page).nth(1)).toContainText('CANCELLED: wrong account');
  await expect(state(page)).toContainText('"cents": 507');
});

test('a state is replaced with all of its digits, unless it has changed while the dialog was open', async ({
  page,
}) => {
  await openAccount(page, 'wrong');
  const replace = async () => {
    await page.getByLabel('State', { exact: true }).fill('{"cents": 9007199254740993}');
    await page.getByLabel('Reason').fill('ticket 12');
    await button(page, 'Replace state').click();
  };
  await button(page, 'Replace…').click();
  await request('wrong', 'deposit', '1');
  await expect(state(page)).toContainText('501');
  await replace();
  await expect(page.getByRole('dialog')).toContainText('has changed since it was read');
  await button(page, 'Cancel').click();
  await button(page, 'Replace…').click();
  await replace();
  await expect(state(page)).toContainText('9007199254740993');
  await expect(page.locator('.journal')).toContainText('The state was replaced: ticket 12');
});

test('a terminated entity is exported and restarted with its state', async ({ page }) => {
  await openAccount(page, 'stopped');
  await shop.holdfast('run', 'terminate', 'stopped', '--reason', 'audit', '--yes');
  await button(page, 'Export…').click();
  const [download] = await Promise.all([page.waitForEvent('download'), button(page, 'Download').click()]);
  expect(JSON.parse(readFileSync(await download.path(), 'utf8'))).toEqual(
    JSON.parse(await shop.holdfast('run', 'export', 'stopped')),
  );
  await button(page, 'Restart…').click();
  await button(page, 'Restart entity').click();
  await expect(page.locator('.run-facts')).toContainText('generation 2');
  await expect(state(page)).toContainText('"cents": 500');
});

test('a loop shows its folded state and its requests, and its queue can be cleared', async ({ page }) => {
  await shop.startAtDesk('tally', 'tally');
  for (const word of ['tea', 'milk', 'honey']) await request('tally', 'add', word);
  for (const word of ['a', 'b']) await request('tally', 'ad', word, '--no-wait');
  await page.goto(`${shop.api}/runs/tally`);
  await expect(state(page)).toHaveText(/state7$/);
  await expect(rows(page)).toHaveText([/other names/, /other names/, /^addhoneyreplied 12\d/]);
  await rows(page).first().click();
  await expectGoodLooks(page, 'loop');
  await button(page, 'Withdraw…').click();
  await page.getByLabel('Withdraw all queued').check();
  await button(page, 'Withdraw').click();
  await expect(rows(page)).toHaveCount(1);
});

test('the request of a loop has the steps between its arrival and its reply', async ({ page }) => {
  await shop.startAtDesk('basket', 'basket');
  shop.cue('basket', 'return');
  await request('basket', 'add', 'tea');
  await request('basket', 'checkout');
  await page.goto(`${shop.api}/runs/basket`);
  await rows(page).first().click();
  await expect(steps(page)).toHaveText([/^performcompleted/]);
  await rows(page).last().click();
  await expect(steps(page)).toHaveCount(0);
});

test(
  'a dead letter is on the first page, and is retried and discarded on that of its entity',
  SHORT,
  async ({ page }) => {
    await request('kim', 'deposit', '500', '--start', 'account');
    await request('kim', 'deposit', 'twelve', '--no-wait');
    await page.goto(shop.api);
    await expect(page.getByRole('link', { name: '1 dead letter', exact: true })).toBeVisible();
    const cause = page.locator('.causes li', { hasText: 'INPUT_TYPE' });
    await cause.getByRole('button', { name: 'Retry sends…' }).click();
    await button(page, 'Retry').click();
    await expect(page.getByText('Retried 0 dead letters, and left out 1 from clients.')).toBeVisible();
    await cause.getByRole('link', { name: 'View runs' }).click();
    await expect(page).toHaveURL(/cause=/);
    await page.getByRole('link', { name: 'kim', exact: true }).click();

    const letters = page.getByRole('table', { name: 'Dead letters' });
    await expect(letters).toContainText(/a client.*INPUT_TYPE.*twelve/);
    await expectGoodLooks(page, 'dead-letters');
    await button(page, 'Retry…').click();
    await expect(page.getByRole('dialog')).toContainText('may have sent it again');
    await button(page, 'Retry').click();
    await expect(page.getByText('Retried request deposit.')).toBeVisible();
    await expect(page.locator('.journal').getByText(/INPUT_TYPE/)).toHaveCount(2);
    await page.reload();
    await button(page, 'Discard…').click();
    await button(page, 'Discard').click();
    await expect(letters).toHaveCount(0);
  },
);

test('a list shows the last request of each entity, and a failed attempt has its own colour', async ({
  page,
}) => {
  await openAccount(page, 'cleo');
  await request('cleo', 'pay', 'dan', '--no-wait');
  shop.cue('dan', 'fail');
  await expect(page.locator('.lane .period.failed')).toHaveCount(1);
  shop.cue('dan', 'return');
  await page.goto(`${shop.api}/runs?text=cleo`);
  await expect(page.locator('.detail')).toContainText(/Idle for .* · replied to pay/);
});

test('the ID of a merged start leads to the run that has taken it', async ({ page }) => {
  for (const id of ['k~first', 'k~second'])
    await shop.holdfast('run', 'start', 'story', '"k"', '--id', id, '--serial-key', 'k', '--overlap', 'skip');
  await page.goto(`${shop.api}/runs?text=k~second`);
  await expect(page.getByText('was merged into')).toContainText('k~first');
});

test('a step that has had its effect is offered an outcome, and no resume', async ({ page }) => {
  await shop.holdfast('run', 'start', 'insert', '"row"', '--id', 'written');
  await shop.expectStatus('written', 'paused');
  await page.goto(`${shop.api}/waits`);
  await page.getByRole('link', { name: 'Set the outcome' }).click();
  await expect(button(page, 'Set outcome…')).toBeVisible();
  await expect(button(page, 'Resume')).toHaveCount(0);
  await button(page, 'Set outcome…').click();
  await page.getByRole('combobox', { name: 'Outcome' }).selectOption('complete');
  await page.getByRole('textbox', { name: 'Output' }).fill('null');
  await page.getByLabel('Your name').fill('Ada');
  await button(page, 'Save outcome').click();
  await shop.expectStatus('written', 'completed');
});
