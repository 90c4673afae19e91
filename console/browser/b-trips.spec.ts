/** Runs with undos, a child, a fallible question and amounts: people cancel them, answer them and start them. */
import { expect, type Page, test } from '@playwright/test';
import type { Run } from '../src/api/types';
import { startHref } from '../src/lib/links/start-link';
import { call } from './api';
import { expectGoodLooks } from './looks';
import { useShop } from './shop';

const shop = useShop();
test.beforeAll(() => shop.startTripWorker());
test.describe.configure({ timeout: 60_000 });

const field = (page: Page, name: string) => page.getByLabel(name, { exact: true });
const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });
/** What a screen reader hears for each line of the timeline. */
const statusesOfLanes = (page: Page) => page.locator('.lane:not(.lane-undo) > .hidden');

/** Starts a trip, and returns when it waits for its confirmation. */
async function startTrip(id: string) {
  const input = { traveller: 'Ada Lovelace-Byron', destination: 'Santiago de Compostela', amount: 12345.67 };
  await call(shop.api, '/runs', { workflow: 'trip', id, input });
  await expect.poll(async () => (await shop.run(id)).open[0]?.name).toBe('confirmation');
}

test('after a cancel, the undone steps and the undone child lose their green tick', async ({ page }) => {
  await startTrip('cancelled');
  await page.goto(`${shop.api}/runs/cancelled`);
  await expect(statusesOfLanes(page)).toHaveText(['completed', 'completed', 'completed', /wait/]);
  await button(page, 'Cancel…').click();
  await button(page, 'Cancel run').click();
  await expect(statusesOfLanes(page)).toHaveText(['undone', 'undone', 'completed', /cancelled|ended/]);
  await expect(page.locator('.lane.undone .pin.tone-success')).toHaveCount(0);
  await expect(page.getByText('undone later')).toHaveCount(2);
  await expectGoodLooks(page, 'undone');
  await page.locator('.lane-child').click();
  await page
    .locator('.step-panel')
    .getByRole('link', { name: /^cancelled~/ })
    .click();
  await expect(statusesOfLanes(page)).toHaveText(['undone']);
});

test('a fallible question is answered with a failure, which the workflow receives', async ({ page }) => {
  await startTrip('overbooked');
  await page.goto(`${shop.api}/waits`);
  await page
    .getByRole('article')
    .filter({ hasText: 'overbooked' })
    .getByRole('button', { name: 'Fail…' })
    .click();
  await field(page, 'Your name').fill('Mia');
  await field(page, 'Error code').fill('NO_SEATS');
  await field(page, 'Error message').fill('the flight is <full>');
  await expectGoodLooks(page, 'fail-dialog');
  await button(page, 'Answer with a failure').click();
  await expect(page.locator('.question').filter({ hasText: 'overbooked' })).toContainText(
    'Answered with a failure by Mia',
  );
  await shop.expectStatus('overbooked', 'failed');
  expect((await shop.run('overbooked')).failure).toEqual({
    code: 'NO_SEATS',
    message: expect.stringContaining('the flight is <full>'),
  });
  await page.goto(`${shop.api}/runs/overbooked`);
  await expect(page.locator('.lines')).toContainText(
    'Answered with the failure NO_SEATS by Mia – “the flight is <full>”',
  );
});

test('on a phone, the inbox shows the whole amount of a question', async ({ page }) => {
  await startTrip('costly');
  await page.setViewportSize({ width: 360, height: 800 });
  await page.goto(`${shop.api}/waits`);
  const amount = page.getByRole('article').filter({ hasText: 'costly' }).getByText('amount 12345.67');
  await expect(amount).toBeInViewport({ ratio: 1 });
  await expectGoodLooks(page, 'inbox-amount');
});

test('a decimal comma starts no run, and one click corrects it', async ({ page }) => {
  const input = JSON.stringify({ traveller: 'ada', destination: 'Rome' });
  await page.goto(shop.api + startHref({ workflow: 'trip', input, id: 'comma' }));
  await field(page, 'amount').fill('12,50');
  await field(page, 'deposit').fill('1,25');
  await button(page, 'Start run').click();
  await expect(field(page, 'amount')).toHaveJSProperty('validity.valid', false);
  await expect(page.getByText('Write 12.50: ')).toBeVisible();
  await expect(page.getByText('Write 1.25: ')).toBeVisible();
  await expectGoodLooks(page, 'decimal-comma');
  await button(page, 'Use 12.50').click();
  await field(page, 'deposit').fill('1.25');
  await button(page, 'Start run').click();
  await expect(page).toHaveURL(/\/runs\/comma$/);
  expect((await call<Run>(shop.api, '/runs/comma?input=true')).input).toMatchObject({
    amount: 12.5,
    deposit: 1.25,
  });
});

test('a trailing comma in JSON is named', async ({ page }) => {
  await page.goto(shop.api + startHref({ workflow: 'trip' }));
  await page.getByLabel('Enter as JSON').check();
  await page.getByRole('textbox', { name: 'Input' }).fill('{"traveller": "ada",}');
  await expect(page.getByText('Invalid JSON: Remove the comma before }.')).toBeVisible();
});
