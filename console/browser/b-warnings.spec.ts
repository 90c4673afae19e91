/** A cluster with three partitions and with faults of its operators. The tests of this file build on each other. */
import { expect, type Page, test } from '@playwright/test';
import type { Answer } from '../src/api/types';
import { call } from './api';
import { expectGoodLooks } from './looks';
import { useShop } from './shop';

test.describe.configure({ mode: 'serial', timeout: 150_000 });
const shop = useShop({ partitions: 3 });
const PATIENCE = { timeout: 45_000 };

const warnings = (page: Page) => page.getByRole('region', { name: 'Warnings of the cluster' });
const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });

test('a cluster without a backup has a warning on every page, and is healthy only after one', async ({
  page,
}) => {
  await shop.startTripWorker();
  await call(shop.api, '/runs', { workflow: 'hotel', id: 'room', input: 'Rome' });
  await page.goto(shop.api);
  await expect(warnings(page)).toContainText(/backup/, PATIENCE);
  await expect(page.locator('.summary')).toHaveText('No open runs. The cluster has 1 warning.');
  await page.getByRole('link', { name: 'Backups', exact: true }).click();
  await expect(warnings(page).getByText('1 warning')).toBeVisible();
  await expect(page.getByRole('heading', { name: 'No place for backups is set' })).toBeVisible();
  await expectGoodLooks(page, 'no-backups');
  await page.getByRole('link', { name: 'Cluster', exact: true }).click();
  await expect(page.locator('.summary')).toHaveText(/^1 warning: 3 of 3 nodes up/);
  await shop.backUp();
  await expect(page.locator('.summary')).toHaveText(/^Healthy/, PATIENCE);
  await expect(warnings(page)).toHaveCount(0);
});

test('a child whose workflow no worker has needs attention, with the name that may be meant', async ({
  page,
}) => {
  await call(shop.api, '/runs', { workflow: 'detour', id: 'detour' });
  await page.goto(shop.api);
  await expect(page.locator('.summary')).toContainText('2 open runs. 1 has no worker.');
  await expect(page.locator('.items')).toContainText(/hotell 1 open run, .* Did you mean hotel\?/);
  await page.locator('.items').getByRole('link', { name: 'hotell' }).click();
  await expect(page.locator('tbody a.id')).toHaveText([/^detour~/]);
});

test('a limit for all partitions together stays one when it is edited', async ({ page }) => {
  const limits = async () => (await call<Answer<'get', '/limits'>>(shop.api, '/limits')).limits;
  await page.goto(`${shop.api}/limits`);
  await button(page, 'Add limit…').click();
  await page.getByLabel('Name', { exact: true }).fill('airline');
  await page.getByLabel('Rate', { exact: true }).fill('30/s');
  await expect(page.getByRole('dialog')).toContainText('up to 3 times as much');
  await page.getByLabel('For all partitions together').check();
  await button(page, 'Save').click();
  await button(page, 'Edit airline').first().click();
  await expect(page.getByLabel('Rate', { exact: true })).toHaveValue('30/s');
  await page.getByLabel('Concurrency').fill('6');
  await expectGoodLooks(page, 'limit-of-cluster');
  await button(page, 'Save').click();
  await expect
    .poll(limits)
    .toMatchObject(Array(3).fill({ rate: '30/s', concurrency: 6, whole_cluster: true }));
});

test('with several partitions, a run leads to the schedule that has started it', async ({ page }) => {
  await call(shop.api, '/schedules', { name: 'yearly', workflow: 'hotel', input: 'Rome', every: '1000d' });
  await page.goto(`${shop.api}/schedules/yearly`);
  await button(page, 'Start run now').click();
  await page.getByRole('link', { name: /^yearly~\// }).click();
  await page.locator('.run-facts').getByRole('link', { name: 'yearly', exact: true }).click();
  await expect(page).toHaveURL(/\/schedules\/yearly$/);
});

test('the console shows the same warnings as the cluster has, and a dead node is the first', async ({
  page,
}) => {
  await page.goto(shop.api);
  shop.nodes[2]?.process.kill('SIGKILL');
  await expect(warnings(page).getByRole('listitem').first()).toContainText(/(n|ode )3/, PATIENCE);
  await expect(async () => {
    const cluster = await call<Answer<'get', '/cluster'>>(shop.api, '/cluster');
    const plain = (text: string) => text.replaceAll('`', '').toLowerCase();
    const shown = await warnings(page).getByRole('listitem').allTextContents();
    expect(shown.map(plain)).toEqual(cluster.warnings.map(({ message }) => plain(message)));
  }).toPass(PATIENCE);
  await expectGoodLooks(page, 'warnings');
});
