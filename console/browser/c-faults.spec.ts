/** Parts of the cluster fail while a page is open. */
import { execFileSync } from 'node:child_process';
import { expect, test } from '@playwright/test';
import { API, call, expectStatus, isMarked, markPage, nodes, startOrder, startWaitingOrder } from './api';
import { SHORT } from './cluster';

test(
  'the page switches to another node when the leader that served it is killed',
  SHORT,
  async ({ page }) => {
    await startWaitingOrder('before-the-kill');
    const leader = (await nodes()).find((node) => node.leads.length > 0);
    const other = (await nodes()).find((node) => node.node !== leader?.node);
    await page.goto(`http://${leader?.api}/cluster`);
    await expect(page.getByText(`Connected to n${leader?.node}`)).toBeVisible();
    await markPage(page);
    await page.getByRole('button', { name: 'Kill leader' }).click();
    await expect(page.getByText(`Killed n${leader?.node}`)).toBeVisible();
    await expect(page.getByText(/Reconnected to n/)).toBeVisible();
    await page.getByRole('link', { name: 'Runs', exact: true }).click();
    await startOrder('after-the-kill', `http://${other?.api}`);
    await expect(page.getByRole('link', { name: 'after-the-kill' })).toBeVisible();
    await page.getByRole('link', { name: 'before-the-kill' }).click();
    await expect(page.locator('.marker.leader')).toContainText(/n\d is leader/);
    await page.setViewportSize({ width: 360, height: 740 });
    expect(await page.evaluate(() => document.documentElement.scrollWidth - innerWidth)).toBeLessThanOrEqual(
      0,
    );
    expect(await isMarked(page)).toBe(true);
  },
);

test('the runs of a drained worker continue on the next one', async ({ page }) => {
  await startWaitingOrder('before-the-drain');
  await page.goto(`${API}/workers`);
  await page.getByRole('button', { name: 'Drain…' }).click();
  await page.getByRole('button', { name: 'Drain', exact: true }).click();
  await expect(page.getByText(/finishes its work, then exits/)).toBeVisible();
  await call(API, '/runs/before-the-drain/signals/approval', { payload: { by: 'you', approved: true } });
  await expectStatus('before-the-drain', 'completed');
});

test('a failing step shows its error and can be retried', async ({ page }) => {
  const shop = execFileSync('pgrep', ['-P', process.env.HOLDFAST_DEMO_PID ?? '', '-f', 'demo shop']);
  process.kill(Number(shop), 'SIGKILL');
  await startOrder('no-shop');
  await page.goto(`${API}/runs/no-shop`);
  await expect(page.locator('.summary')).toContainText(/step charge-payment: attempt \d+ failed/i);
  await page.getByRole('button', { name: 'Retry now' }).click();
  await expect(page.getByText('Retrying no-shop now.')).toBeVisible();
});

test('the outcome of a step that cannot succeed can be set by hand', async ({ page }) => {
  await startOrder('by-decree');
  await page.goto(`${API}/runs/by-decree`);
  await page.getByRole('button', { name: 'Set outcome…' }).click();
  await page.getByLabel('Outcome', { exact: true }).selectOption('fail');
  await page.getByLabel('Error code').fill('CARD_DECLINED');
  await page.getByLabel('Error message').fill('the bank said no');
  await page.getByLabel('Your name').fill('Ada');
  await expect(async () => {
    // The API refuses this while an attempt runs. The dialog keeps what was typed.
    await page.getByRole('button', { name: 'Save outcome' }).click();
    await expect(page.getByText('Marked charge-payment as failed.')).toBeVisible({ timeout: 1_000 });
  }).toPass();
});

test('a run continues with the output that a person states for its step', async ({ page }) => {
  await startOrder('paid-by-hand');
  await page.goto(`${API}/runs/paid-by-hand`);
  await page.getByRole('button', { name: 'Set outcome…' }).click();
  await page.getByLabel('Outcome', { exact: true }).selectOption('complete');
  await page.getByLabel('Output', { exact: true }).fill('{"id": "receipt-7"}');
  await page.getByLabel('Your name').fill('Ada');
  await page.getByLabel('Reason').fill('the bank has it');
  await expect(async () => {
    // The API refuses this while an attempt runs. The dialog keeps what was typed.
    await page.getByRole('button', { name: 'Save outcome' }).click();
    await expect(page.getByText('Marked charge-payment as completed.')).toBeVisible({ timeout: 1_000 });
  }).toPass();
  const journal = page.locator('.journal');
  await expect(journal).toContainText('charge-payment marked as completed by Ada: the bank has it');
  await expectStatus('paid-by-hand', 'waiting');
});
