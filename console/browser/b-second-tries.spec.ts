/** People see what a second try takes over, and decide about a call that may repeat a leftover. */
import { expect, type Page, test } from '@playwright/test';
import { expectGoodLooks } from './looks';
import { useShop } from './shop';

const shop = useShop();
test.beforeAll(() => shop.startDeskWorker());
test.describe.configure({ timeout: 120_000 });

const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });
const request = (id: string, ...words: string[]) =>
  shop.holdfast('run', 'request', id, ...words, '--start', 'payer');

async function retry(page: Page) {
  await button(page, 'Retry…').click();
  await button(page, 'Retry').click();
}

test('a retry says what it takes over and how it ends, and asks about a call with another input', async ({
  page,
}) => {
  await request('clerk', 'remind', 'ada');
  await page.goto(`${shop.api}/runs/ada`);
  const letters = page.getByRole('table', { name: 'Dead letters' });
  await expect(letters).toContainText(/by clerk.*NOT_APPROVED.*A retry takes over step wire/);
  await button(page, 'Retry…').click();
  await expect(page.getByRole('dialog')).toContainText(/Step wire.*takes that result.*"cents": 60/);
  await expectGoodLooks(page, 'retry-dialog');
  await button(page, 'Retry').click();
  await expect(page.locator('.notice.failed')).toContainText(
    'refused again, and stays a dead letter. NOT_APPROVED: the bill is <not> approved',
  );
  await page.locator('.notice.failed').getByRole('button').click();

  await request('ada', 'annotate', '<b>seen</b>');
  await retry(page);
  const inputs = page.locator('.unmatched .payload');
  await expect(inputs).toContainText(['"note": "<b>seen</b>"', '"note": ""']);
  await expectGoodLooks(page, 'unmatched', page.locator('.unmatched'));
  await button(page, 'New effect…').click();
  await button(page, 'Resume as a new effect').click();
  await expect(letters).toContainText('takes over step wire and step wire');

  await request('ada', 'annotate', 'approved');
  await retry(page);
  await expect(inputs).toHaveCount(3);
  const seen = page.locator('.unmatched li', { hasText: 'seen' });
  await seen.getByRole('button', { name: 'Same as this…' }).click();
  await expect(page.getByRole('dialog')).toContainText('takes that result, and does not run');
  await button(page, 'Resume as the same effect').click();
  await expect(page.locator('.request > button').first()).toContainText(/^settle60replied/);
  await expect(page.locator('.lines', { hasText: 'NOT_UNDONE' })).toContainText('step wire');
});

test('a request that begins again after the mistake of another run has the steps of each try', async ({
  page,
}) => {
  await request('bob', 'forward', 'till', '--no-wait');
  await shop.expectStatus('bob', 'quarantined');
  await page.goto(`${shop.api}/runs/bob`);
  await button(page, 'Resume').click();
  await expect(page.locator('.journal')).toContainText('Request forward begins again');
  await page.locator('.request > button').click();
  await expect(page.locator('.request-details h3')).toContainText(['Steps of try 1', 'Steps of try 2']);
  await expectGoodLooks(page, 'begins-again', page.locator('.request-details'));
});

test('a restart says what it takes over, and a send that no run takes names that run', async ({ page }) => {
  await shop.holdfast('run', 'start', 'remit', '"landlord"', '--id', 'rent');
  await shop.expectStatus('rent', 'failed');
  await page.goto(`${shop.api}/runs/rent`);
  await button(page, 'Restart…').click();
  await page.getByLabel('Restart from').selectOption('The beginning');
  await expect(page.getByRole('dialog')).toContainText(/Step wire.*the same idempotency key/);
  await expect(page.getByRole('dialog')).not.toContainText('happens twice');
  await expectGoodLooks(page, 'restart-leftovers');

  await request('office', 'remind', 'rent');
  await page.goto(`${shop.api}/runs/office`);
  await expect(page.getByRole('table', { name: 'Dead letters' })).toContainText('to rent');
  await button(page, 'Retry…').click();
  await expect(page.getByRole('dialog')).toContainText('It is sent to rent again.');
});

test('a second try lists what it has not requested again', async ({ page }) => {
  await shop.holdfast('run', 'start', 'remit', '"agent"', '--id', 'fee');
  await shop.expectStatus('fee', 'failed');
  await shop.stopWorkers();
  await page.goto(`${shop.api}/runs/fee`);
  await button(page, 'Restart…').click();
  await page.getByLabel('Restart from').selectOption('The beginning');
  await button(page, 'Restart run').click();
  const leftovers = page.locator('.sheet > .leftovers');
  await expect(leftovers).toContainText(/Step wire.*"to": "agent"/);
  await shop.startDeskWorker();
  await expect(leftovers).toHaveCount(0);
});

test('a viewer sees the call for which a second try is paused, and cannot decide', async ({ page }) => {
  await request('clerk', 'remind', 'eve');
  const letters = () => shop.holdfast('dead-letter', 'list', 'eve', '-o', 'id');
  await expect.poll(letters).not.toBe('');
  await request('eve', 'annotate', 'other');
  await shop.holdfast('dead-letter', 'retry', 'eve', (await letters()).trim());
  await shop.expectStatus('eve', 'paused');
  await shop.addKey('admin');
  const key = await shop.addKey('viewer');
  await page.goto(`${shop.api}/runs/eve`);
  await page.getByLabel('API key').fill(key);
  await button(page, 'Sign in').click();
  await expect(page.locator('.unmatched li')).toHaveCount(2);
  await expect(page.getByRole('button', { name: /Same as this|New effect/ })).toHaveCount(0);
});
