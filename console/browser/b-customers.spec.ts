/** While a system is down, lists say what the error is and which customers it hits. */
import { expect, type Page, test } from '@playwright/test';
import { call } from './api';
import { expectGoodLooks } from './looks';
import { useShop } from './shop';

const shop = useShop();
test.describe.configure({ timeout: 60_000 });

const MESSAGE = 'the bank at pay.example.com answered 503 Service Unavailable';
const CUSTOMERS = { ada: 6, grace: 4, '<b>alan</b>': 3 };

const headers = (page: Page) => page.locator('th.run-attribute');

test.beforeAll(async () => {
  await shop.startWorker('1');
  shop.breakStep('charge-card', MESSAGE);
  const customers = Object.entries(CUSTOMERS).flatMap(([name, orders]) => Array<string>(orders).fill(name));
  for (const [number, customer] of customers.entries()) {
    const input = { customer, lines: [], delivery: 'Standard', review: false };
    const attributes = { customer, cents: 1_000 + number, invoice: `2027-${number}`, Status: `s${number}` };
    await call(shop.api, '/runs', { workflow: 'checkout', id: `order-${number}`, input, attributes });
  }
  for (const number of customers.keys())
    await expect.poll(async () => (await shop.run(`order-${number}`)).retrying).toBe(true);
});

test('the row of a retrying run begins with its whole error message', async ({ page }) => {
  await page.goto(`${shop.api}/runs?activity=retrying`);
  await expect(page.locator('td .detail')).toHaveText(
    Array(13).fill(new RegExp(`^${MESSAGE} · charge-card · next try`)),
  );
  await expect(headers(page)).toHaveText(['customer']);
  await expectGoodLooks(page, 'runs-retrying');
});

test('the chosen attributes are columns, also after a reload and on a phone', async ({ page }) => {
  await page.goto(`${shop.api}/runs`);
  await expect(headers(page)).toHaveText(['customer']);
  await page.getByRole('button', { name: 'Columns…' }).click();
  for (const name of ['cents', 'Status']) await page.getByRole('dialog').getByLabel(name).check();
  await expect(page.getByRole('dialog').getByLabel('invoice')).toBeDisabled();
  await expectGoodLooks(page, 'columns-dialog');
  await page.getByRole('button', { name: 'Save', exact: true }).click();
  await page.reload();
  await expect(headers(page)).toHaveText(['customer', 'cents', 'Status']);
  const row = page.getByRole('row').filter({ hasText: 'order-12' });
  await expect(row.locator('.run-attribute')).toHaveText(['<b>alan</b>', '1012', 's12']);
  await expectGoodLooks(page, 'columns');
  await page.setViewportSize({ width: 360, height: 800 });
  await row.getByRole('link', { name: '<b>alan</b>' }).click();
  await expect(page.locator('tbody a.id')).toHaveCount(3);
});

test('a choice of no columns is remembered, too', async ({ page }) => {
  await page.goto(`${shop.api}/runs`);
  await expect(headers(page)).toHaveCount(1);
  await page.getByRole('button', { name: 'Columns…' }).click();
  await page.getByRole('dialog').getByLabel('customer').uncheck();
  await page.getByRole('button', { name: 'Save', exact: true }).click();
  await page.reload();
  await expect(page.locator('tbody a.id')).toHaveCount(13);
  await expect(headers(page)).toHaveCount(0);
});

test('a cause says which customers it hits, and leads to the runs of each', async ({ page }) => {
  for (const path of ['/errors', '/']) {
    await page.goto(shop.api + path);
    await expect(page.locator('.affected')).toContainText('customer: ada (6), grace (4), <b>alan</b> (3)');
    await expectGoodLooks(page, `affected${path.replace('/', '-')}`);
  }
  await page.locator('.affected').getByRole('link', { name: 'grace' }).click();
  await expect(page).toHaveURL(/cause=.*attribute=customer%3Dgrace/);
  await expect(page.locator('tbody a.id')).toHaveCount(4);
});
