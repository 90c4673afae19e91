/** Takes the screenshots in docs/images: the main pages in both themes, with `npm run pictures`. */
import { expect, type Page, test } from '@playwright/test';
import { API } from '../browser/api';
import { useShop } from '../browser/shop';

const OUT = '../docs/images';
const CUSTOMERS = ['ada', 'grace', 'alan', 'barbara', 'edsger'];
const shop = useShop();
let nextNumber = 1_001;

test.describe.configure({ mode: 'serial', timeout: 120_000 });
test.use({ viewport: { width: 1440, height: 900 } });

async function startCheckouts(count: number, review = false): Promise<string[]> {
  const ids: string[] = [];
  while (ids.length < count) {
    const number = nextNumber++;
    const customer = CUSTOMERS[number % CUSTOMERS.length] ?? '';
    ids.push(`checkout-${number}`);
    await shop.start(`checkout-${number}`, {
      customer,
      review,
      delivery: number % 7 ? 'Standard' : 'Express',
    });
  }
  return ids;
}

async function takePicture(page: Page, name: string) {
  await expect(page.getByText('Connected to')).toBeVisible();
  await expect(page.locator('.summary')).not.toBeEmpty();
  await expect(page.locator('.loading')).toHaveCount(0);
  await page.evaluate(() => document.fonts.ready);
  for (const colorScheme of ['light', 'dark'] as const) {
    await page.emulateMedia({ colorScheme });
    await page.screenshot({ path: `${OUT}/${name}-${colorScheme}.png` });
  }
}

test('a day in a shop', async ({ page }) => {
  await shop.backUp();
  await shop.startWorker('1');
  for (const id of await startCheckouts(40)) await shop.expectStatus(id, 'completed');
  for (const id of await startCheckouts(6, true)) await shop.expectStatus(id, 'waiting');
  shop.breakStep('ship-parcel', 'the carrier does not know the address', 'BAD_ADDRESS');
  for (const id of await startCheckouts(7)) await shop.expectStatus(id, 'failed');
  shop.breakStep('charge-card', 'connection refused');
  const [retrying = ''] = await startCheckouts(8);
  await expect
    .poll(async () => (await shop.run(retrying)).open[0]?.attempt, { timeout: 60_000 })
    .toBeGreaterThan(5);

  await page.goto(shop.api);
  await expect(page.locator('.chart')).toContainText(/\d\d runs completed/);
  await takePicture(page, 'overview');

  await page.goto(`${shop.api}/runs?status=failed&workflow=checkout`);
  await page.getByRole('checkbox', { name: 'Select all shown runs' }).click();
  await takePicture(page, 'runs');

  await page.goto(`${shop.api}/runs/${retrying}?step=1`);
  await expect(page.getByRole('button', { name: 'Set outcome…' }).first()).toBeVisible();
  await takePicture(page, 'run');

  await shop.startWorker('1', '2');
  await page.goto(`${shop.api}/workflows/checkout`);
  await page.getByRole('button', { name: 'Check 14 open runs against v2' }).click();
  await page.getByRole('button', { name: 'Move them' }).scrollIntoViewIfNeeded();
  await page.evaluate(() => scrollTo(0, document.body.scrollHeight));
  await takePicture(page, 'deploy');
});

test('the cluster of the demo', async ({ page }) => {
  await page.goto(`${API}/cluster`);
  await takePicture(page, 'cluster');
});
