/** What people do in the console: watch runs, find out why one does not continue, and act. */
import { spawn } from 'node:child_process';
import { expect, type Page, test } from '@playwright/test';
import { API, call, expectStatus, isMarked, markPage, startOrder, startWaitingOrder, statusOf } from './api';
import { PROGRAM } from './cluster';
import { expectGoodLooks } from './looks';
import { startProxy } from './proxy';

test('a new run appears without a reload', async ({ page }) => {
  await page.goto(`${API}/runs`);
  await expect(page.getByText('Connected to')).toBeVisible();
  await markPage(page);
  await startOrder('new-run');
  await expect(page.getByRole('row', { name: /waiting new-run wait(s|ing) for/i })).toBeVisible();
  expect(await isMarked(page)).toBe(true);
});

test('the reason why a run is waiting is two clicks from the overview', async ({ page }) => {
  await startWaitingOrder('why-not');
  await page.goto(API);
  await page.getByRole('link', { name: /waiting/ }).click();
  await page.getByRole('link', { name: 'why-not' }).click();
  await expect(page.locator('.summary')).toHaveText(/wait(s|ing) for .*approval/i);
});

test('a run continues after its approval in the inbox', async ({ page }) => {
  await startWaitingOrder('ship-me');
  await page.goto(`${API}/waits`);
  const approval = page.getByRole('article', { name: 'Ship order ship-me?' });
  await approval.getByRole('button', { name: 'Approve…' }).click();
  await page.getByLabel('Your name').fill('Ada');
  // New approvals appear without changing what was typed.
  await startWaitingOrder('meanwhile');
  await expect(page.getByText('Ship order meanwhile?')).toBeVisible();
  await expect(page.getByLabel('Your name')).toHaveValue('Ada');
  await page.getByRole('button', { name: 'Approve', exact: true }).click();
  await expect(page.getByText('Approved as Ada: Ship order ship-me?')).toBeVisible();
  await expect(approval).toHaveCount(0);
  await expectStatus('ship-me', 'completed');
});

/** From now on, the page gets another question in place of this one. */
async function replaceQuestion(page: Page, question: string) {
  await page.route(/\/api\/v1\/waits\?/, async (route) => {
    const response = await route.fetch();
    const waits = (await response.text()).replaceAll(question, 'Send a gift?');
    await route.fulfill({ response, body: waits });
  });
}

test('an open dialog keeps its question if the run asks another one meanwhile', async ({ page }) => {
  await startWaitingOrder('asks-again');
  await page.goto(`${API}/waits`);
  const approval = page.getByRole('article', { name: 'Ship order asks-again?' });
  await approval.getByRole('button', { name: 'Approve…' }).click();
  await replaceQuestion(page, 'Ship order asks-again?');
  await startWaitingOrder('refreshes-the-inbox');
  await expect(page.locator('article', { hasText: 'Send a gift?' })).toBeVisible();
  await expect(page.locator('dialog h2')).toHaveText('Ship order asks-again?');
});

test('a click on Resume hits the run below the pointer, even if another one gets stuck', async ({ page }) => {
  const getStuck = async (id: string) => {
    await startWaitingOrder(id);
    await call(API, `/runs/${id}/pause`, { reason: 'the shop is closed' });
  };
  await getStuck('aimed-at');
  await page.goto(`${API}/waits`);
  const row = page.locator('.items li', { hasText: 'aimed-at' });
  await row.getByRole('button', { name: 'Resume' }).hover();
  // Chromium can lose the body of a response that the page reads as a stream, so `waitForResponse` cannot check it.
  let pausedRuns = '';
  await page.route(/status=paused/, async (route) => {
    const response = await route.fetch();
    await route.fulfill({ response });
    pausedRuns = await response.text();
  });
  await getStuck('stuck-later');
  await expect.poll(() => pausedRuns).toContain('stuck-later');
  await page.unrouteAll({ behavior: 'wait' });
  await page.mouse.down();
  await page.mouse.up();
  await expect(page.getByText('Resumed aimed-at.')).toBeVisible();
  await page.mouse.move(0, 0);
  await expect(page.locator('.items li', { hasText: 'stuck-later' })).toBeVisible();
  await expect(row).toHaveCount(0);
});

test('a rejection fails the run and undoes its steps', async ({ page }) => {
  await startWaitingOrder('reject-me');
  await page.goto(`${API}/runs/reject-me`);
  await page.getByRole('button', { name: 'Reject…' }).click();
  await page.getByLabel('Your name').fill('Ada');
  await page.getByLabel('Reason').fill('out of stock');
  await page.getByRole('button', { name: 'Reject', exact: true }).click();
  await expect(page.locator('.run-facts')).toContainText('failed');
  await expect(page.locator('.lanes')).toContainText('refund-payment');
  await expect(page.locator('.journal')).toContainText('approval: rejected by Ada – “out of stock”');
  await expect(page.locator('.journal')).toContainText('charge-payment undone by refund-payment');
});

test('a change goes to another node if the disk of this one is full', async ({ page }) => {
  await startWaitingOrder('no-space');
  await page.goto(`${API}/runs/no-space`);
  await expect(page.getByText('Connected to')).toBeVisible();
  const json = { code: 'HF1004', detail: 'the disk is full', retryable: true };
  await page.route(`${API}/api/v1/runs/no-space/pause`, (route) => route.fulfill({ status: 507, json }));
  await page.getByRole('button', { name: 'Pause', exact: true }).click();
  await expect(page.getByText('Paused no-space.')).toBeVisible();
});

test('the journal is read again if its node dies meanwhile', async ({ page }) => {
  await startWaitingOrder('interrupted');
  await page.goto(`${API}/runs/interrupted`);
  await expect(page.locator('.journal')).toContainText('charge-payment');
  await page.route(/\/journal\?/, (route) => route.abort(), { times: 1 });
  const repeated = page.waitForResponse(/\/journal\?.*payloads=true/);
  await page.getByLabel('Show payloads').check();
  await repeated;
  await expect(page.locator('.journal')).toContainText('charge-payment');
});

test('a run that begins again is shown with its new journal only', async ({ page }) => {
  await startWaitingOrder('again');
  await page.goto(`${API}/runs/again`);
  await call(API, '/runs/again/cancel', { reason: 'too late' });
  await expect(page.locator('.journal')).toContainText('Cancellation requested');
  await expectStatus('again', 'cancelled');
  await call(API, '/runs', { workflow: 'order', id: 'again', input: 'again', if_ended: 'new_generation' });
  await expect(page.locator('.run-facts')).toContainText('generation 2');
  await expect(page.locator('.journal')).not.toContainText('Cancellation requested');
});

test('a run that waits for its turn is shown with its serial key and its priority', async ({ page }) => {
  const order = { workflow: 'order', serial_key: 'account-7', priority: 5 };
  for (const id of ['turn-1', 'turn-2']) await call(API, '/runs', { ...order, id, input: id });
  await page.goto(`${API}/runs/turn-2`);
  await expect(page.locator('.summary')).toContainText('after run turn-1');
  await expect(page.locator('.run-facts')).toContainText('serial key account-7');
  await expect(page.locator('.run-facts')).toContainText('priority 5');
});

test('a debounced run shows its rule, its starts and why it waits, and the list marks it', async ({
  page,
}) => {
  test.slow();
  const overlap = { rule: 'debounce', quiet: '1h', max_wait: '2h' };
  for (const id of ['cart-7~1', 'cart-7~2', 'cart-7~3', 'cart-8~1']) {
    await call(API, '/runs', { workflow: 'order', id, input: id, serial_key: id.split('~')[0], overlap });
  }
  await page.goto(`${API}/runs`);
  const cells = page.locator('td.run-id', { hasText: 'cart-' });
  await expect(cells).toHaveText(['cart-8~1', /^cart-7~1\s+3 starts$/], { useInnerText: true });
  await expectGoodLooks(page, 'overlap-list');

  await page.getByRole('link', { name: 'cart-7~1' }).click();
  await expect(page.locator('.summary')).toContainText(/waiting for a quiet time/i);
  await expect(page.locator('.run-facts')).toContainText('rule debounce (quiet time 1h, max wait 2h)');
  await expect(page.locator('.run-facts')).toContainText('3 starts');
  await expectGoodLooks(page, 'overlap-run');

  await page.goto(`${API}/runs/cart-7~2`);
  await expect(page.getByText('run cart-7~1 has taken the start')).toBeVisible();
  for (const id of ['cart-7~1', 'cart-8~1']) await call(API, `/runs/${id}/terminate`, { reason: 'test' });
});

test('a finished run can be restarted from one of its steps', async ({ page }) => {
  await startWaitingOrder('repeat-me');
  await call(API, '/runs/repeat-me/terminate', { reason: 'wrong data' });
  await page.goto(`${API}/runs/repeat-me`);
  await page.getByRole('button', { name: 'Restart…' }).click();
  await page.getByLabel('Restart from').selectOption({ index: 2 });
  await expect(page.getByText('fetch-order #0: completed')).toBeVisible();
  await page.getByRole('button', { name: 'Restart run' }).click();
  await expect(page.getByText('Restarted repeat-me.')).toBeVisible();
  await expect(page.locator('.run-facts')).toContainText('generation 2');
  await expect(page.locator('.journal')).toContainText('Restarted from fetch-order');
});

test('the timeline shows the child runs and the maps of a run', async ({ page }) => {
  // The workflows of the benchmarks have both.
  const worker = spawn(PROGRAM, ['--endpoints', API, 'bench', 'worker'], { stdio: 'ignore' });
  const exit = new Promise((resolve) => worker.once('exit', resolve));
  const start = (workflow: string, id: string, input: unknown) =>
    expect(() => call(API, '/runs', { workflow, id, input })).toPass();
  try {
    await start('bench-children', 'family', 2);
    await page.goto(`${API}/runs/family`);
    await expect(page.locator('.lane-child')).toHaveText([/family~bench-child/, /family~bench-child\+2/]);
    await start('bench-map', 'album', [500, 20]);
    await page.goto(`${API}/runs/album`);
    await expect(page.locator('.lane-map .period')).toHaveAttribute('title', /500 of 500 items done/);
  } finally {
    worker.kill();
    await exit;
  }
});

test('a run says which of its attributes was left out', async ({ page }) => {
  await startWaitingOrder('labelled', { coupon: '', express: true });
  await page.goto(`${API}/runs/labelled`);
  await expect(page.getByText('Attribute coupon was left out')).toBeVisible();
});

test('the signal of an approval needs an explicit decision', async ({ page }) => {
  await startWaitingOrder('signalled');
  await page.goto(`${API}/runs/signalled`);
  await page.getByRole('button', { name: 'Send signal…' }).click();
  await expect(page.getByLabel('Name', { exact: true })).toHaveValue('approval');
  const send = page.getByRole('button', { name: 'Send', exact: true });
  await send.click();
  expect(await statusOf('signalled')).toBe('waiting');
  await page.getByLabel('Response').selectOption('approve');
  await page.getByLabel('Your name').fill('Ada');
  await send.click();
  await expect(page.locator('.run-facts')).toContainText('completed');
});

test('a signal answers the question that its dialog has shown', async ({ page }) => {
  await startWaitingOrder('signalled-late');
  await page.clock.install();
  await page.goto(`${API}/runs/signalled-late`);
  await page.getByRole('button', { name: 'Send signal…' }).click();
  const dialog = page.locator('dialog');
  await expect(dialog).toContainText('Ship order signalled-late?');
  await replaceQuestion(page, 'Ship order signalled-late?');
  await page.clock.fastForward(20_000); // The page reads the questions again.
  await expect(page.locator('article', { hasText: 'Send a gift?' })).toBeVisible();
  await expect(dialog).toContainText('Ship order signalled-late?');
});

test('a payload is sent with the digits that were typed', async ({ page }) => {
  await startWaitingOrder('digits');
  await page.goto(`${API}/runs/digits`);
  await page.getByRole('button', { name: 'Send signal…' }).click();
  await page.getByLabel('Name', { exact: true }).fill('approval-note');
  await page.getByLabel('Payload', { exact: true }).fill('{"cents": 9007199254740993, "rate": 1.50}');
  const request = page.waitForRequest((sent) => sent.url().endsWith('/signals/approval-note'));
  await page.getByRole('button', { name: 'Send', exact: true }).click();
  expect((await request).postData()).toBe('{"payload":{"cents": 9007199254740993, "rate": 1.50}}');
  await expect(page.getByText('Sent approval-note to digits.')).toBeVisible();
});

test('the console works below the prefix of a proxy', async ({ page }) => {
  await startWaitingOrder('proxied');
  const proxy = await startProxy('/ops/holdfast');
  await page.goto(`${proxy.address}/runs/proxied`);
  await expect(page.getByRole('heading', { name: 'proxied', exact: true })).toBeVisible();
  await expect(page.getByText('Connected to')).toBeVisible();
  await page.getByRole('link', { name: 'Runs', exact: true }).first().click();
  await expect(page).toHaveURL(`${proxy.address}/runs`);
  await page.reload();
  await page.getByRole('link', { name: 'proxied' }).click();
  await expect(page).toHaveURL(`${proxy.address}/runs/proxied`);
  await page.goto(`${proxy.address}/`);
  await expect(page.getByRole('heading', { name: 'Newest runs' })).toBeVisible();
  await page.goto(`${proxy.address}/api/docs`);
  await expect(page.getByText('Start, query, signal and watch durable runs.')).toBeVisible();
  proxy.close();
});

test('a limit can be added and removed', async ({ page }) => {
  await page.goto(`${API}/limits`);
  await page.getByRole('button', { name: 'Add limit…' }).click();
  await page.getByLabel('Name', { exact: true }).fill('stamps');
  await page.getByLabel('Concurrency').fill('3');
  await page.getByRole('button', { name: 'Save', exact: true }).click();
  const row = page.getByRole('row', { name: /Open stamps 3 at a time/ });
  await row.getByRole('button').click();
  await page.getByLabel('Concurrency').fill('');
  await page.getByRole('button', { name: 'Save', exact: true }).click();
  await expect(page.getByText('Removed limit stamps.')).toBeVisible();
  await expect(row).toBeHidden();
});

test('a schedule can be added, paused and deleted, and starts runs on request', async ({ page }) => {
  await page.goto(`${API}/schedules`);
  await page.getByRole('button', { name: 'Add schedule…' }).click();
  await page.getByLabel('Name', { exact: true }).fill('leap');
  await page.getByLabel('Workflow', { exact: true }).fill('order');
  await page.getByLabel('Input', { exact: true }).fill('"leap"');
  await page.getByLabel('Times', { exact: true }).fill('0 9 29 2 *');
  await page.getByLabel('Time zone').fill('Europe/Berlin');
  await page.getByLabel('Catch-up window').fill('12h');
  await page.getByRole('button', { name: 'Save', exact: true }).click();
  await page.getByRole('link', { name: 'leap', exact: true }).click();
  await expect(page.getByText(/29 Feb \d{4}, 09:00 UTC\+1/)).toHaveCount(10);
  await expect(page.locator('.run-facts')).toContainText('starts up to 12 h late');
  await page.getByRole('button', { name: 'Pause', exact: true }).click();
  await expect(page.locator('.summary')).toContainText('paused: from the console');
  await page.getByRole('button', { name: 'Start run now' }).click();
  await page.getByRole('link', { name: /^leap\/20/ }).click();
  await expect(page.locator('.run-facts')).toContainText('waiting');
  await page.goBack();
  await page.getByRole('button', { name: 'Start past times…' }).click();
  await page.getByLabel('From', { exact: true }).fill('2024-02-28T00:00');
  await page.getByLabel('To', { exact: true }).fill('2024-03-02T00:00');
  await page.getByRole('button', { name: 'Find runs' }).click();
  await expect(page.getByText('First time: Thu, 29 Feb 2024, 09:00 UTC+1.')).toBeVisible();
  await page.getByRole('button', { name: 'Start 1 run' }).click();
  await expect(page.getByText('Requested 1 run.')).toBeVisible();
  await page.getByRole('button', { name: 'Delete…' }).click();
  await page.getByRole('button', { name: 'Delete', exact: true }).click();
  await expect(page.getByText('Deleted schedule leap.')).toBeVisible();
  await expect(page.getByRole('heading', { name: 'Schedules', exact: true })).toBeVisible();
});

test('the keyboard is enough for everything', async ({ page }) => {
  await startWaitingOrder('by-hand');
  await page.goto(API);
  await expect(page.getByText('Connected to')).toBeVisible();
  await page.keyboard.press('/');
  await page.keyboard.type('by-hand');
  await page.keyboard.press('Enter');
  await expect(page.getByRole('heading', { name: 'by-hand', exact: true })).toBeFocused();
  const press = async (name: string) => {
    const button = page.getByRole('button', { name, exact: true }).first();
    const isFocused = () => button.evaluate((element) => element === document.activeElement);
    for (let tabs = 0; tabs < 40 && !(await isFocused()); tabs++) await page.keyboard.press('Tab');
    await page.keyboard.press('Enter');
  };
  await press('Pause');
  await expect(page.getByText('Paused by-hand.')).toBeVisible();
  await expect(page.locator('.summary')).toContainText(/paused/i);
  await press('Resume');
  await expect(page.locator('.run-facts')).toContainText('waiting');
  await press('Cancel…');
  await page.keyboard.type('by keyboard');
  await page.keyboard.press('Enter');
  await expect(page.locator('.run-facts')).toContainText('cancelled');
  await page.keyboard.press('g');
  await page.keyboard.press('r');
  await expect(page.getByRole('heading', { name: 'Runs' })).toBeFocused();
  await page.keyboard.press('j');
  await expect(page.locator('[data-row]').first()).toBeFocused();
});

test('a search for an attribute finds its runs', async ({ page }) => {
  await startOrder('for-ada', API, { customer: 'ada' });
  await page.goto(API);
  await page.getByLabel('Find a run').fill('customer=ada');
  await page.keyboard.press('Enter');
  await expect(page).toHaveURL(/\/runs\?attribute=customer%3Dada$/);
  await expect(page.getByRole('row')).toHaveCount(2);
  await page.getByRole('link', { name: 'for-ada' }).click();
  await expect(page.getByRole('link', { name: 'customer ada' })).toBeVisible();
});
