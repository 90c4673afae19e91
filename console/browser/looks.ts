/** Checks how a page looks, in whatever state a test has brought it. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { expect, type Locator, type Page } from '@playwright/test';
import type { AxeResults } from 'axe-core';

const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');

/**
 * The page has no serious accessibility violation and is no wider than the screen, on a phone and on a desktop, in both themes.
 * If `PICTURES` names a folder, it gets a picture of each, to look at, with `subject` in the middle.
 */
export async function expectGoodLooks(page: Page, name: string, subject?: Locator) {
  await expect(page.locator('.loading')).toHaveCount(0);
  await page.evaluate(AXE);
  for (const width of [360, 1440]) {
    await page.setViewportSize({ width, height: 900 });
    await subject?.evaluate((element) => element.scrollIntoView({ block: 'center' }));
    for (const colorScheme of ['dark', 'light'] as const) {
      const look = `${name}-${width}-${colorScheme}`;
      await page.emulateMedia({ colorScheme });
      if (process.env.PICTURES) await page.screenshot({ path: `${process.env.PICTURES}/${look}.png` });
      expect(await violations(page), look).toEqual([]);
      const overflow = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
      expect(overflow, look).toBeLessThanOrEqual(0);
    }
  }
}

/** The serious violations that axe finds, one line each. */
async function violations(page: Page): Promise<string[]> {
  const results = await page.evaluate(() =>
    (window as unknown as { axe: { run(): Promise<AxeResults> } }).axe.run(),
  );
  return results.violations
    .filter(({ impact }) => impact === 'serious' || impact === 'critical')
    .flatMap(({ id, nodes }) => nodes.map((node) => `${id}: ${node.html} ${node.failureSummary}`));
}
