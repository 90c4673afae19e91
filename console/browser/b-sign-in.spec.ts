/** People sign in at a real provider of OpenID Connect. Each request of the browser goes to another node. */
import { expect, type Page, test } from '@playwright/test';
import { call } from './api';
import { SHORT } from './cluster';
import { Company, expectSignedIn, logInAtProvider, PREFIX } from './company';
import { expectGoodLooks } from './looks';
import { type Faults, newKey } from './provider';

const company = new Company({
  ada: ['staff', 'admins'],
  carl: ['cashiers'],
  mia: ['auditors', 'cashiers'],
  tom: ['interns'],
  vera: ['auditors'],
  noah: ['staff'],
});
const { shop, provider } = company;
const PATIENCE = { timeout: 30_000 };

test.describe.configure({ timeout: 60_000 });

test.beforeAll(async () => {
  test.setTimeout(90_000);
  await company.open();
  await shop.addKey('admin');
  await shop.holdfast('people', 'grant', 'admins', '--role', 'admin');
  await shop.holdfast('people', 'grant', 'auditors', '--role', 'viewer');
  await shop.holdfast('people', 'grant', 'cashiers', '--role', 'operator', '--workflow', 'checkout');
  await shop.startWorker('1');
  await shop.startTripWorker();
  await startReview('cart');
  const input = { traveller: 'grace', destination: 'Rome', amount: 900 };
  await call(shop.api, '/runs', { workflow: 'trip', id: 'trip', input }, shop.key);
});

test.afterEach(() => {
  provider.faults = {};
  company.balancer.setGuard(undefined);
});

test.afterAll(() => company.close());

const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });
const actions = (page: Page) => page.getByRole('group', { name: 'Actions' });

async function startReview(id: string) {
  await shop.start(id, { review: true });
  await shop.expectStatus(id, 'waiting');
}

async function signInWithKey(page: Page) {
  await page.getByLabel('API key').fill(shop.key ?? '');
  await button(page, 'Sign in').click();
  await expectSignedIn(page, 'Key admin');
}

/** The token of the session that the cookies of the page stand for. */
function tokenOf(page: Page): Promise<string | undefined> {
  const read = async (path: string) => (await (await fetch(path)).json()).session?.token;
  return page.evaluate(read, `${PREFIX}/api/v1/session`);
}

/** The HTTP statuses with which the nodes answer a read, or a change with this body. */
async function statusesFor(token: string | undefined, path: string, body?: object): Promise<number[]> {
  const headers = { 'holdfast-session': token ?? '', 'content-type': 'application/json' };
  const request = { method: body ? 'POST' : 'GET', headers, body: JSON.stringify(body) };
  const responses = await Promise.all(shop.nodes.map(({ api }) => fetch(`${api}/api/v1${path}`, request)));
  return [...new Set(responses.map(({ status }) => status))];
}

async function expectRefusal(page: Page, cause: string | RegExp) {
  await expect(page.getByRole('alert')).toContainText(cause);
  expect(await tokenOf(page)).toBeUndefined();
}

test.describe('a session', () => {
  test('begins at the linked page, survives a reload and is valid on all nodes', SHORT, async ({ page }) => {
    const path = '/runs?workflow=checkout&attribute=customer%3Dada';
    await company.signIn(page, 'ada', path);
    await expect(page).toHaveURL(company.url + path);
    await page.reload();
    await expect(page.getByRole('link', { name: 'cart', exact: true })).toBeVisible();
    expect(await statusesFor(await tokenOf(page), '/audit')).toEqual([200]);
    const cookies = (await page.context().cookies()).filter(({ domain }) => domain === 'localhost');
    expect(cookies).toMatchObject([{ path: `${PREFIX}/`, httpOnly: true }]);
  });

  test('begins with the values of a linked form, which no server receives', async ({ page }) => {
    const sent: string[] = [];
    company.balancer.setGuard(({ url }) => void sent.push(url ?? ''));
    await company.signIn(page, 'ada', '/start#workflow=hotel&id=private-id');
    await expect(page.getByLabel('Run ID')).toHaveValue('private-id');
    expect(sent.join()).not.toContain('private-id');
  });

  test('begins in two tabs at once, each at its own page', async ({ page, context }) => {
    const other = await context.newPage();
    await company.goToProvider(page, '/limits');
    await expect(page.getByLabel('User')).toBeVisible();
    await company.signIn(other, 'ada', '/workers');
    await logInAtProvider(page, 'ada');
    await expectSignedIn(page, 'ada@example.com');
    await expect(page).toHaveURL(`${company.url}/limits`);
  });

  test('ends on all nodes and in other tabs when the person signs out', async ({ page, context }) => {
    await company.signIn(page, 'ada', '/limits');
    const token = await tokenOf(page);
    const other = await context.newPage();
    await other.goto(page.url());
    await expectSignedIn(other, 'ada@example.com');
    await button(page, 'Sign out ada@example.com').click();
    await expect(page.getByText('Signed out of Holdfast, but not of Example.')).toBeVisible();
    await expect.poll(() => statusesFor(token, '/runs')).toEqual([401]);
    await expectRefusal(other, 'has ended');
  });

  test('that an admin has ended says so, and the next one continues at the same page', async ({ page }) => {
    await company.signIn(page, 'vera', '/runs/cart');
    await shop.holdfast('people', 'sign-out', 'vera@example.com');
    await expectRefusal(page, 'has ended');
    await button(page, 'Sign in with Example').click();
    await expectSignedIn(page, 'vera@example.com');
    await expect(page).toHaveURL(`${company.url}/runs/cart`);
  });
});

test.describe('groups', () => {
  test('let a viewer read, and change nothing', async ({ page }) => {
    await company.signIn(page, 'vera', '/runs/cart');
    await expect(page.locator('.approval')).toBeVisible();
    await expect(actions(page).or(button(page, 'Approve…'))).toHaveCount(0);
    expect(await statusesFor(await tokenOf(page), '/runs/cart/cancel', {})).toEqual([403]);
  });

  test('hide the runs of other workflows, and the audit log', async ({ page }) => {
    await company.signIn(page, 'carl', '/runs');
    await expect(page.getByRole('link', { name: 'cart', exact: true })).toBeVisible();
    await expect(page.getByRole('link', { name: /^trip|Audit log/ })).toHaveCount(0);
    for (const path of ['/runs/trip', '/audit'])
      expect(await statusesFor(await tokenOf(page), path)).toEqual([403]);
  });

  test('give each role only for its own workflows', async ({ page }) => {
    await company.signIn(page, 'mia', '/waits');
    await expect(page.locator('.account')).toContainText('operator of checkout, viewer');
    const trip = page.getByRole('article', { name: 'Confirm the trip' });
    await expect(trip).toBeVisible(PATIENCE);
    await expect(trip.getByRole('button')).toHaveCount(0);
    await expect(button(page, 'Approve…')).toBeVisible();
    await expectGoodLooks(page, 'person');
    await trip.getByRole('link').click();
    await expect(page.locator('.run-facts')).toContainText('trip@v1');
    await expect(actions(page)).toHaveCount(0);
    expect(await statusesFor(await tokenOf(page), '/runs/trip/cancel', {})).toEqual([403]);
  });

  test('that the ID token lacks come from the userinfo endpoint', async ({ page }) => {
    provider.faults = { claims: { groups: undefined, email: undefined, email_verified: undefined } };
    await company.signIn(page, 'carl', '/limits');
    await expect(page.locator('.account')).toContainText('operator of checkout');
  });

  test('without a mapping give nothing', async ({ page }) => {
    await company.tryToSignIn(page, 'noah');
    await expectRefusal(page, /no group of noah@example.com/i);
    await expectGoodLooks(page, 'sign-in');
  });

  test('whose mapping changes take effect on an open page', async ({ page }) => {
    await shop.holdfast('people', 'grant', 'interns', '--role', 'operator');
    await company.signIn(page, 'tom', '/runs/cart');
    await expect(actions(page)).toBeVisible();
    await shop.holdfast('people', 'grant', 'interns', '--role', 'viewer');
    await expect(page.locator('.account')).toContainText('viewer');
    await expect(actions(page)).toHaveCount(0);
    await shop.holdfast('people', 'revoke', 'interns');
    await expectRefusal(page, 'has a role any more');
  });
});

test.describe('an approval', () => {
  test('asks for no name, and the run and the audit log have the person', SHORT, async ({ page }) => {
    await startReview('approved');
    await company.signIn(page, 'ada', '/runs/approved');
    await button(page, 'Approve…').click();
    await expect(page.getByRole('dialog')).toContainText('You are signed in as ada@example.com');
    await expect(page.getByLabel('Your name')).toHaveCount(0);
    await button(page, 'Approve').click();
    await expect(page.locator('.lines')).toContainText('Approved by person=ada@example.com');
    await page.getByRole('link', { name: 'Audit log' }).click();
    const record = page.getByRole('row', { name: 'answer approved' });
    await expect(record.locator('[data-name=Who]')).toHaveText('person=ada@example.com');
  });

  test('in the inbox takes two keys, also for a person with several roles', async ({ page }) => {
    await startReview('quick');
    await company.signIn(page, 'mia', '/waits');
    await page.getByRole('link', { name: 'quick' }).press('a');
    await expect(button(page, 'Approve')).toBeFocused();
    await page.keyboard.press('Enter');
    await shop.expectStatus('quick', 'completed');
    expect((await shop.run('quick')).answers).toMatchObject([{ by: 'person=mia@example.com' }]);
  });

  test('gives the workflow the person, even if the response names someone else', async ({ page }) => {
    await startReview('rejected');
    await company.signIn(page, 'mia', '/runs/rejected');
    await button(page, 'Approve…').click();
    await page.getByText('Custom response (JSON)').click();
    await page.getByLabel('Response').fill('{"approved": false, "by": "ada"}');
    await button(page, 'Approve').click();
    await shop.expectStatus('rejected', 'failed');
    expect((await shop.run('rejected')).failure?.message).toBe('by person=mia@example.com');
  });

  test('with a key cannot be given in the name of a person', async ({ page }) => {
    await page.goto(`${company.url}/runs/cart`);
    await signInWithKey(page);
    await button(page, 'Approve…').click();
    await page.getByLabel('Your name').fill('person=ada@example.com');
    await button(page, 'Approve').click();
    await expect(page.getByRole('alert')).toContainText('person=');
    expect((await shop.run('cart')).answers).toEqual([]);
  });
});

test.describe('a sign-in', () => {
  const anHourAgo = Math.floor(Date.now() / 1_000) - 3_600;
  const refusals: { wrong: string; faults: Faults; cause: string }[] = [
    {
      wrong: 'a wrong issuer',
      faults: { claims: { iss: 'https://other.invalid' } },
      cause: 'another issuer',
    },
    { wrong: 'a wrong audience', faults: { claims: { aud: 'wiki' } }, cause: 'another audience' },
    { wrong: 'a wrong state', faults: { request: { state: 'other' } }, cause: 'its state' },
    { wrong: 'a wrong nonce', faults: { request: { nonce: 'other' } }, cause: 'another nonce' },
    { wrong: 'an expired token', faults: { claims: { exp: anHourAgo } }, cause: 'has expired' },
    { wrong: 'a wrong signature', faults: { signer: newKey() }, cause: 'signature' },
    {
      wrong: 'an unverified address',
      faults: { isAddressUnverified: true },
      cause: 'is not verified',
    },
  ];
  for (const { wrong, faults, cause } of refusals) {
    test(`with ${wrong} is refused for this cause alone`, async ({ page }) => {
      provider.faults = faults;
      await company.tryToSignIn(page, 'ada');
      await expectRefusal(page, cause);
      const message = await page.getByRole('alert').textContent();
      expect(refusals.filter((other) => message?.includes(other.cause))).toHaveLength(1);
    });
  }

  test('fails at the provider without the challenge of PKCE', async ({ page }) => {
    provider.faults = { request: { code_challenge: '', code_challenge_method: '' } };
    await company.goToProvider(page);
    await expectRefusal(page, /has refused.*PKCE/);
  });

  test('fails at the provider with a code for another challenge, and succeeds at the next try', async ({
    page,
  }) => {
    provider.faults = { request: { code_challenge: 'a'.repeat(43) } };
    await company.tryToSignIn(page, 'ada', '/limits');
    await expectRefusal(page, /has refused.*invalid_grant/);
    expect(provider.lastRefusal).toBe('code_verifier does not match code_challenge');
    provider.faults = {};
    await button(page, 'Sign in with Example').click();
    await expectSignedIn(page, 'ada@example.com');
    await expect(page).toHaveURL(`${company.url}/limits`);
  });

  test('that this browser has not begun is refused', async ({ page, context }) => {
    await company.goToProvider(page);
    await expect(page.getByLabel('User')).toBeVisible();
    await context.clearCookies({ domain: 'localhost' });
    await logInAtProvider(page, 'ada');
    await expectRefusal(page, 'its state');
  });

  test('that the provider denies says so', async ({ page }) => {
    await company.goToProvider(page);
    await button(page, 'Deny').click();
    await expectRefusal(page, /has refused.*access_denied/);
  });
});

test.describe('the provider', () => {
  test('rotates its key: sessions go on, the new key is accepted and the old one is not', async ({
    page,
    context,
  }) => {
    const oldKey = provider.rotateKey();
    await company.signIn(page, 'ada', '/limits');
    provider.rotateKey();
    await page.reload();
    await expectSignedIn(page, 'ada@example.com');
    await context.clearCookies();
    await company.signIn(page, 'vera', '/limits');
    await context.clearCookies();
    provider.faults = { signer: oldKey };
    await company.tryToSignIn(page, 'ada');
    await expectRefusal(page, 'signature');
  });

  test('is down: sessions go on, a sign-in names the cause, and keys work', async ({ page }) => {
    await company.signIn(page, 'ada', '/runs/cart');
    provider.faults = { isDown: true };
    await page.reload();
    await button(page, 'Sign out ada@example.com').click();
    await button(page, 'Sign in with Example').click();
    await expectRefusal(page, 'cannot be reached');
    await signInWithKey(page);
    await expect(actions(page)).toBeVisible();
    await shop.start('without-provider');
    await shop.expectStatus('without-provider', 'completed');
  });
});

test.describe('behind a proxy with its own sign-in', () => {
  test.use({ httpCredentials: { username: 'staff', password: 'door' } });

  test('people and keys work together with Basic authentication', async ({ page }) => {
    company.balancer.setGuard(({ headers }, response) => {
      if (headers.authorization === `Basic ${btoa('staff:door')}`) return undefined;
      return response.writeHead(401, { 'www-authenticate': 'Basic realm="company"' }).end('Who are you?');
    });
    await company.signIn(page, 'ada', '/runs/cart');
    await expect(actions(page)).toBeVisible();
    await button(page, 'Sign out ada@example.com').click();
    await signInWithKey(page);
    await page.reload();
    await expect(actions(page)).toBeVisible();
  });

  for (const status of [302, 401]) {
    test(`a page that the proxy refuses with ${status} names the proxy, not the nodes`, async ({ page }) => {
      await company.signIn(page, 'ada', '/limits');
      company.balancer.setGuard((_, response) => response.writeHead(status, { location: '/login' }).end());
      company.balancer.cut();
      await page.getByRole('link', { name: 'Schedules' }).click();
      await expect(page.locator('.error')).toContainText('A proxy in front of the cluster refuses');
      await expect(page.locator('.banner')).toContainText('Reload it to sign in there');
    });
  }
});

test('a cluster that has a provider, but is open to everybody, says so', async ({ page }) => {
  const unprotected = new Company({});
  try {
    await unprotected.open();
    await page.goto(`${unprotected.url}/runs`);
    await expect(page.locator('.warning')).toContainText('holdfast key create');
  } finally {
    await unprotected.close();
  }
});
