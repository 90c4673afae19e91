/** People send requests to a run, and see what becomes of them. */
import { expect, type Page, test } from '@playwright/test';
import { SHORT } from './cluster';
import { expectGoodLooks } from './looks';
import { useShop } from './shop';

const shop = useShop();
test.beforeAll(() => shop.startDeskWorker());
test.describe.configure({ timeout: 60_000 });

const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });
const status = (page: Page) => page.locator('.request-status');
const state = (page: Page) => status(page).locator('.badge');
const statusesOfLanes = (page: Page) => page.locator('.lane > .hidden');

async function openDialog(page: Page, id: string) {
  await shop.startAtDesk('basket', id);
  await page.goto(`${shop.api}/runs/${id}`);
  await expect(page.locator('.summary')).toContainText('Waiting for request');
  await button(page, 'Send request…').click();
}

async function send(page: Page, name: string, input = '') {
  await page.getByLabel('Name', { exact: true }).fill(name);
  await page.getByLabel('Input', { exact: true }).fill(input);
  await page.getByRole('button', { name: /^Send( another)?$/ }).click();
}

test('the dialog and the journal show a refusal and a reply', SHORT, async ({ page }) => {
  await openDialog(page, 'first');
  await expect(page.locator('#requests option')).toHaveCount(3);
  await send(page, 'checkout');
  await expect(state(page)).toHaveText('refused');
  await expect(status(page)).toContainText('EMPTY: the basket is <empty>');
  await send(page, 'add', '"tea"');
  await expect(state(page)).toHaveText('replied');
  await expect(status(page).locator('.payload')).toHaveText(/reply1$/);
  await button(page, 'Send another').click();
  await expect(status(page).locator('.payload')).toHaveText(/reply2$/);
  await button(page, 'Close').click();
  await expect(statusesOfLanes(page)).toHaveText(['refused', 'replied', 'replied', 'waiting for a request']);
  const journal = page.locator('.journal');
  await expect(journal).toContainText('Refused request checkout · EMPTY: the basket is <empty>');
  await expect(journal.getByText('Request add received')).toHaveCount(2);
  await expect(journal.getByText('Replied to request add')).toHaveCount(2);
  await page.locator('.lane').nth(1).click();
  await expect(page.locator('.step-data .payload')).toHaveText([/"tea"$/, /add1$/]);
});

test('a queued request is listed by its name until it is withdrawn', async ({ page }) => {
  await openDialog(page, 'misspelt');
  await send(page, 'ad', '"tea"');
  await expect(state(page)).toHaveText('queued');
  const listed = page.locator('.sheet', { hasText: 'Open requests' });
  await expect(listed.getByRole('listitem', { includeHidden: true })).toHaveText('ad1 queued');
  await expectGoodLooks(page, 'request-queued');
  await button(page, 'Withdraw').click();
  await expect(state(page)).toHaveText('withdrawn');
  await expect(listed).toHaveCount(0);
});

test('a request stays open when its dialog is closed', async ({ page }) => {
  await openDialog(page, 'closed');
  await send(page, 'ad');
  await expect(state(page)).toHaveText('queued');
  await page.keyboard.press('Escape');
  await expect(page.locator('.notice')).toContainText(/Request ad stays open. Its ID is console-\w+/);
  expect((await shop.run('closed')).open_requests).toEqual([{ name: 'ad', queued: 1, received: 0 }]);
});

test('the dialog waits for a slow reply, and keeps it after the end of the run', async ({ page }) => {
  await openDialog(page, 'slow');
  await send(page, 'checkout');
  await expect(state(page)).toHaveText('refused');
  await send(page, 'add', '"<b>tea</b>"');
  await expect(state(page)).toHaveText('replied');
  await send(page, 'checkout');
  await expect(state(page)).toHaveText('received');
  await expect(button(page, 'Withdraw')).toHaveCount(0);
  shop.cue('slow', 'return');
  await expect(page.locator('.run-facts .badge')).toHaveText('completed');
  await expect(status(page).locator('.payload')).toContainText('"<b>tea</b>"');
  await expectGoodLooks(page, 'request-replied');
  await button(page, 'Close').click();
  await page.locator('.lane').nth(2).click();
  await expectGoodLooks(page, 'request-journal');
});

test('a request whose answer is lost is handled once', async ({ page }) => {
  await openDialog(page, 'lost');
  await page.route(
    '**/requests/add',
    async (route) => {
      await route.fetch();
      await route.abort();
    },
    { times: 1 },
  );
  await send(page, 'add', '"tea"');
  await expect(status(page).locator('.payload')).toHaveText(/reply1$/);
});

test('an input that the workflow cannot read is refused, and the run goes on waiting', async ({ page }) => {
  await openDialog(page, 'unreadable');
  await send(page, 'add', '7');
  await expect(status(page)).toContainText('INPUT_TYPE');
  await expect(statusesOfLanes(page)).toHaveText(['waiting for a request']);
});

test('the dialog says whether the run had received a request before it ended', async ({ page }) => {
  await openDialog(page, 'left');
  await send(page, 'leave');
  await expect(state(page)).toHaveText('unanswered');
  await expect(status(page)).toContainText('may have been handled in part');
  await expect(statusesOfLanes(page)).toHaveText(['unanswered']);
  await openDialog(page, 'terminated');
  await send(page, 'ad');
  await expect(state(page)).toHaveText('queued');
  await shop.holdfast('run', 'terminate', 'terminated', '--reason', 'closing time', '--yes');
  await expect(status(page)).toContainText('not handled, because the run ended (terminated) first');
});
