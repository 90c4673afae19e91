/** The show of the demo. */
import { expect, test } from '@playwright/test';
import type { Answer } from '../src/api/types';
import { API, call, isMarked, markPage, nodes } from './api';
import { expectGoodLooks } from './looks';

const PATIENCE = { timeout: 60_000 };

test('the first page plays the show, also when its own node is killed, and again', async ({ page }) => {
  test.setTimeout(180_000);
  const leader = (await nodes()).find((node) => node.leads.length > 0);
  await page.goto(`http://${leader?.api}/`);
  await markPage(page);
  const show = page.locator('.show');
  const play = (name: string) => page.getByRole('button', { name }).click();
  await play('Start 50 orders');
  await expect(show).toContainText('of 50 completed');
  await play('Kill leader');
  const figures = (by: string) => new RegExp(`${by} took over in [\\d.]+ s · \\d+ runs? continued · 0 lost`);
  await expect(show).toContainText(figures(`Killed n${leader?.node} n\\d`), PATIENCE);
  await play('Kill worker');
  await expect(show).toContainText('a new worker took over', PATIENCE);
  await expect(show).toContainText(
    '50 of 50 completed · the ledger of the shop has one charge for each',
    PATIENCE,
  );
  await expectGoodLooks(page, 'show');
  const { runs } = await call<Answer<'get', '/runs'>>(API, '/runs?attribute=round=1&status=completed');
  expect(runs).toHaveLength(50);
  expect((await nodes()).filter((node) => node.reachable)).toHaveLength(3);
  await play('Start 50 orders');
  await expect(show).not.toContainText('Killed');
  await expect(show).toContainText('one charge for each', PATIENCE);
  expect(await isMarked(page)).toBe(true);
});
