/** A backlog in two partitions, at workers with and without a capacity. */
import { expect, test } from '@playwright/test';
import { call } from './api';
import { expectGoodLooks } from './looks';
import { useShop } from './shop';

const shop = useShop({ partitions: 2 });
test.describe.configure({ timeout: 90_000 });

/** A partition refuses the start until the worker has connected to it. */
const startBook = (id: string, pages: number) =>
  expect(() => call(shop.api, '/runs', { workflow: 'book', id, input: pages, tenant: 'acme' })).toPass();

test('queues and workers show what waits, what is in progress, and each capacity once', async ({ page }) => {
  const rowsOf = (name: string) => page.getByRole('table', { name }).locator('tbody tr');
  const queue = rowsOf('Queues').locator('td');
  await shop.startBookWorker(4);
  await startBook('thick', 10);
  await page.goto(`${shop.api}/workers`);
  await expect(rowsOf('Workers')).toHaveText([/4 attempts/]);
  for (const id of ['a', 'b', 'c', 'd', 'e']) await startBook(id, 3);
  await expect(queue).toHaveText([
    /^books\s*Full\s*11 of tenant acme$/,
    /^11\s*6 for their own worker$/,
    /\d/,
    '0',
    '1',
    '4',
    '4',
  ]);

  await shop.startBookWorker();
  await expect(rowsOf('Workers')).toHaveText([/4 attempts/, /15 attempts.*not set/]);
  await expect(queue).toHaveText([
    /^books\s*6 of/,
    /^6\s*6 for/,
    /\d/,
    '0',
    '2',
    '19',
    '4, and 1 worker without',
  ]);
  await expectGoodLooks(page, 'backlog');
  await page.getByRole('link', { name: 'tenant acme' }).click();
  await expect(page.locator('.runs-head')).toContainText('6 runs');
});
