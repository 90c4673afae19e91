/** What a new user sees before the cluster has a worker. */
import { expect, test } from '@playwright/test';
import { SHORT } from './cluster';
import { expectGoodLooks } from './looks';
import { useShop } from './shop';

const shop = useShop();
test.describe.configure({ timeout: 40_000 });

test('an empty cluster shows how to connect a worker, and then the form', SHORT, async ({ page }) => {
  await page.goto(`${shop.api}/start`);
  const endpoints = shop.nodes.map(({ api }) => new URL(api).host).join();
  await expect(page.locator('pre')).toHaveText(
    `holdfast new greeter\ncd greeter\nHOLDFAST_ENDPOINTS=${endpoints} cargo run`,
  );
  await expectGoodLooks(page, 'first-steps');
  await shop.startWorker('1');
  await expect(page.getByLabel('customer')).toBeVisible();
  await expect(page.locator('pre')).toHaveCount(0);
});
