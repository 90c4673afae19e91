/** What every page says and does when it loses its connection, its node or the majority of the cluster. */
import { expect, type Page, test } from '@playwright/test';
import { isMarked, markPage, nodes } from './api';
import { expectGoodLooks } from './looks';
import { useShop } from './shop';

test.describe.configure({ timeout: 90_000 });
const PATIENCE = { timeout: 30_000 };

async function open(page: Page, address: string) {
  await page.goto(address);
  await expect(page.getByText('Connected to')).toBeVisible();
  await markPage(page);
}

test.describe('with nodes that hang', () => {
  const shop = useShop();
  const signalAll = (signal: NodeJS.Signals) => shop.nodes.map(({ process }) => process.kill(signal));
  test.afterEach(() => signalAll('SIGCONT'));

  test('a page notices that its connection has fallen silent, and comes back by itself', async ({ page }) => {
    await page.clock.install();
    // The page knows no other node, as behind a proxy.
    await page.route('**/cluster/nodes', (route) => route.fulfill({ json: { nodes: [] } }));
    await open(page, `${shop.api}/limits`);
    signalAll('SIGSTOP');
    await page.clock.fastForward(21_000);
    await expect(page.locator('.banner')).toContainText('No connection to the cluster');
    await expect(page.getByText('Connected to')).toHaveCount(0);
    await expectGoodLooks(page, 'no-connection');
    signalAll('SIGCONT');
    await expect(page.locator('.connection.live')).toBeVisible(PATIENCE);
    await expect(page.locator('.banner')).toBeEmpty(PATIENCE);
  });

  for (const survivor of ['leader', 'follower']) {
    test(`every page of a ${survivor} says that the majority is lost, until it is back`, async ({ page }) => {
      await expect
        .poll(async () => (await nodes(shop.api)).filter((node) => node.leads.length).length)
        .toBe(1);
      const own = (await nodes(shop.api)).find((node) => node.leads.length > 0 === (survivor === 'leader'));
      await open(page, `http://${own?.api}/`);
      for (const { api, process } of shop.nodes) if (api !== `http://${own?.api}`) process.kill('SIGSTOP');
      const banner = page.locator('.banner');
      await expect(banner).toContainText(/lost its majority n\d and n\d are down, and 2 of 3/, PATIENCE);
      await expect(page.locator('.summary')).not.toContainText('Nothing needs attention');
      for (const name of ['Runs', 'Workers', 'Schedules', 'Cluster']) {
        await page.getByRole('link', { name, exact: true }).click();
        await expect(page.locator('.loading')).toHaveCount(0, PATIENCE);
        expect(await banner.textContent(), name).toContain('lost its majority');
      }
      if (survivor === 'follower') await expectGoodLooks(page, 'no-majority');
      signalAll('SIGCONT');
      await expect(banner).toBeEmpty(PATIENCE);
    });
  }
});

test.describe('with a node that has died', () => {
  const shop = useShop();

  test('a page moves to the address of a living node, but not while it holds typed text', async ({
    context,
  }) => {
    const [idle, typing] = [await context.newPage(), await context.newPage()];
    await open(typing, `${shop.api}/limits`);
    await open(idle, `${shop.api}/errors?workflow=checkout#here`);
    await typing.getByRole('button', { name: /^Add/ }).click();
    const field = typing.getByRole('dialog').getByRole('textbox').first();
    await field.fill('payments');
    const search = await context.newPage();
    await open(search, `${shop.api}/workers`);
    await search.locator('#find').fill('order-17');
    await search.getByRole('link', { name: 'Cluster' }).click();
    await expect(search.locator('.summary')).toContainText('3 of 3 nodes up');
    shop.nodes[0]?.process.kill('SIGKILL');

    await expect(idle).not.toHaveURL(new RegExp(shop.api), PATIENCE);
    await expect(idle).toHaveURL(/\/errors\?workflow=checkout#here$/);
    await idle.reload();
    await expect(idle.getByText(/Connected to n[23]/)).toBeVisible();

    for (const page of [typing, search]) {
      await expect(page.locator('.banner')).toContainText('does not answer', PATIENCE);
      // The first of these checks would have moved the page.
      for (const _ of [1, 2])
        await page.waitForEvent('requestfailed', (request) => request.url().endsWith('.svg'));
      expect(await isMarked(page)).toBe(true);
    }
    await expect(field).toHaveValue('payments');
    await expectGoodLooks(search, 'dead-address');
    const opening = context.waitForEvent('page');
    await search.getByRole('link', { name: /^Open it at n/ }).click();
    await expect((await opening).locator('.summary')).toContainText('n1 down');

    await typing.keyboard.press('Escape');
    await typing.getByRole('link', { name: 'Workers' }).click();
    await expect(typing).not.toHaveURL(new RegExp(shop.api), PATIENCE);
    await expect(typing).toHaveURL(/\/workers$/);
  });
});
