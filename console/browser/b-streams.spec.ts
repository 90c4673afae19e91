/** The page of a run shows its streams while they grow. */
import { expect, type Page, test } from '@playwright/test';
import { isMarked, markPage, nodes } from './api';
import { SHORT } from './cluster';
import { expectGoodLooks } from './looks';
import { useShop } from './shop';

const shop = useShop();
test.beforeAll(() => shop.startDeskWorker());
test.describe.configure({ timeout: 60_000 });

const texts = (page: Page) => page.locator('.stream-text');
const state = (page: Page) => page.locator('.stream-state');
const isPoll = (request: { url(): string }) => request.url().includes('live=long-poll');

async function openStory(page: Page, id: string, api = shop.api) {
  await shop.startAtDesk('story', id);
  await page.goto(`${api}/runs/${id}`);
  await expect(page.locator('.lane')).toHaveCount(1);
}

test(
  'a stream grows live, begins again with a repeated attempt, and ends with its run',
  SHORT,
  async ({ page }) => {
    await openStory(page, 'retried');
    shop.cue('retried', { emit: ['Once ', '<b>upon</b> '] });
    await expect(texts(page)).toHaveText(['Once <b>upon</b>']);
    shop.cue('retried', { emit: ['a time'] });
    await expect(texts(page)).toHaveText(['Once <b>upon</b> a time']);
    await expect(state(page)).toHaveText('live');
    shop.cue('retried', 'fail', { emit: ['Long ', 'ago', { tokens: 2 }] });
    await expect(texts(page)).toHaveText(['Long ago']);
    await expect(page.locator('.passage')).toContainText('The attempt was repeated');
    await expect(page.locator('.passage .payload')).toContainText('"tokens": 2');
    shop.cue('retried', 'return');
    await expect(state(page)).toHaveText('ended');
    await page.getByRole('button', { name: 'progress' }).click();
    await expect(texts(page)).toHaveText(['done']);
    await expect(page.locator('.journal')).toContainText('Emitted to stream progress');
  },
);

test('a stream is accessible and fits on a phone and on a desktop, in either theme', async ({ page }) => {
  await openStory(page, 'looks');
  const answer = ['The parcel left the warehouse on Monday. '.repeat(8), '\n\n', 'x'.repeat(120)];
  shop.cue('looks', { emit: ['lost'] });
  await expect(texts(page)).toHaveText(['lost']);
  shop.cue('looks', 'fail', { emit: [...answer, { tokens: 57 }] }, 'return');
  await expect(state(page)).toHaveText('ended');
  await expect(page.getByRole('button', { name: 'progress' })).toBeVisible();
  await expectGoodLooks(page, 'stream');
});

test('a page that is left closes its reader', async ({ page }) => {
  await openStory(page, 'left');
  shop.cue('left', { emit: ['Once'] });
  await expect(texts(page)).toHaveText(['Once']);
  await page.waitForRequest(isPoll);
  const closed = page.waitForEvent('requestfailed', isPoll);
  await page.getByRole('link', { name: 'Workers' }).click();
  await closed;
  shop.cue('left', 'return');
});

test('of a long stream, the page shows the end, and says that the beginning is deleted', async ({ page }) => {
  await shop.startAtDesk('story', 'long');
  shop.cue('long', { emit: ['word '.repeat(36_000)], times: 96 }, { emit: ['The end.'] }, 'return');
  await shop.expectStatus('long', 'completed');
  await page.goto(`${shop.api}/runs/long`);
  await expect(state(page)).toContainText('ended', { timeout: 30_000 });
  await expect(state(page)).toContainText('The beginning is deleted');
  await expect(state(page)).toContainText('shows only the newest pieces');
  const text = (await texts(page).textContent()) ?? '';
  expect(text.slice(-13)).toBe('word The end.');
  expect(text.length).toBeLessThanOrEqual(200_000);
  const below = await page
    .locator('.stream')
    .evaluate((box) => box.scrollHeight - box.scrollTop - box.clientHeight);
  expect(below).toBeLessThan(2);
});

// This test comes last, because the node stays down.
test('a stream continues at another node without a gap, and requests can be sent there', async ({ page }) => {
  const follower = (await nodes(shop.api)).find((node) => node.leads.length === 0);
  const api = `http://${follower?.api}`;
  await openStory(page, 'failover', api);
  shop.cue('failover', { emit: ['one '] });
  await expect(texts(page)).toHaveText(['one']);
  await markPage(page);
  // The page does not load itself from another node while a dialog is open.
  await page.getByRole('button', { name: 'Send request…' }).click();
  shop.nodes.find((node) => node.api === api)?.process.kill('SIGKILL');
  shop.cue('failover', { emit: ['two '] }, { emit: ['three'] });
  await expect(texts(page)).toHaveText(['one two three']);
  await page.getByLabel('Name', { exact: true }).fill('more');
  await page.getByRole('button', { name: 'Send', exact: true }).click();
  await expect(page.locator('.request-status .badge')).toHaveText('queued');
  shop.cue('failover', 'return');
  await expect(state(page)).toHaveText('ended');
  expect(await isMarked(page)).toBe(true);
});
