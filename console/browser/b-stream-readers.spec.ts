/** Pages of other origins, the client of Durable Streams and viewers read the streams of a cluster with API keys. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { stream } from '@durable-streams/client';
import { expect, type Page, test } from '@playwright/test';
import type { Answer, Batch } from '../src/api/types';
import { call } from './api';
import { SHORT } from './cluster';
import { startProxy } from './proxy';
import { useShop } from './shop';

/** Shows the pieces at the URL in its fragment, and what became of its connections. It leaves all else to the browser. */
const READER = `<!doctype html><title>Reader</title><p id="pieces"></p><p id="connections"></p><script>
  const source = new EventSource(location.hash.slice(1));
  source.addEventListener('data', ({ data }) => pieces.append(...JSON.parse(data).flatMap((batch) => batch.pieces)));
  source.onopen = () => connections.append('open ');
  source.onerror = () => connections.append(source.readyState === EventSource.CLOSED ? 'stopped' : 'broken ');
</script>`;

const shop = useShop();
const site = createServer((_, response) =>
  response.writeHead(200, { 'content-type': 'text/html' }).end(READER),
);
test.beforeAll(async () => {
  await once(site.listen(0, '127.0.0.1'), 'listening');
  await shop.addKey('admin');
  await shop.startDeskWorker();
});
test.afterAll(() => {
  site.close();
  site.closeAllConnections();
});
test.describe.configure({ timeout: 60_000 });

const pathOf = (id: string) => `/runs/${id}/streams/answer`;

async function tokenFor(id: string): Promise<string> {
  type Token = Answer<'post', '/runs/{id}/streams/{name}/token'>;
  return (await call<Token>(shop.api, `${pathOf(id)}/token`, {}, shop.key)).token;
}

async function openReader(page: Page, api: string, id: string, query: Record<string, string>) {
  const url = `${api}/api/v1${pathOf(id)}?${new URLSearchParams({ offset: '-1', live: 'sse', ...query })}`;
  await page.goto('about:blank');
  await page.goto(`http://127.0.0.1:${(site.address() as AddressInfo).port}/#${url}`);
}

async function finishStory(id: string, pieces: string[]) {
  await shop.startAtDesk('story', id);
  shop.cue(id, { emit: pieces }, 'return');
  await shop.expectStatus(id, 'completed');
}

function readWithClient(id: string, live: false | 'long-poll' | 'sse', offset = '-1') {
  const headers = { authorization: `Bearer ${shop.key}` };
  return stream<Batch>({ url: `${shop.api}/api/v1${pathOf(id)}`, headers, live, offset });
}

test(
  'an EventSource with a token gets each piece once over a cut connection, and stops',
  SHORT,
  async ({ page }) => {
    const proxy = await startProxy('', [shop.api]);
    try {
      await shop.startAtDesk('story', 'cut');
      await openReader(page, proxy.address, 'cut', { token: await tokenFor('cut') });
      shop.cue('cut', { emit: ['1', '2'] });
      await expect(page.locator('#pieces')).toHaveText('12');
      proxy.cut();
      shop.cue('cut', { emit: ['3', '4'] });
      await expect(page.locator('#connections')).toHaveText('open broken open');
      shop.cue('cut', { emit: ['5'] }, 'return');
      await expect(page.locator('#connections')).toContainText('stopped');
      await expect(page.locator('#pieces')).toHaveText('12345');
    } finally {
      proxy.close();
    }
  },
);

test(
  'a page of another origin gets nothing without the token of this very stream',
  SHORT,
  async ({ page }) => {
    await Promise.all([finishStory('secret', ['secret']), finishStory('public', ['public'])]);
    const token = await tokenFor('public');
    await openReader(page, shop.api, 'public', { token });
    await expect(page.locator('#pieces')).toHaveText('public');
    for (const query of [{}, { token }] as Record<string, string>[]) {
      await openReader(page, shop.api, 'secret', query);
      await expect(page.locator('#connections')).toHaveText('stopped');
      await expect(page.locator('#pieces')).toBeEmpty();
    }
  },
);

test('the client of Durable Streams catches up with a stream that has ended', SHORT, async () => {
  // Together they are larger than one answer of a node.
  const pieces = [...'123456'].map((digit) => digit.repeat(100_000));
  await finishStory('over', pieces);
  const batches: Batch[] = [];
  // Without `live`, the client reads one answer, and leaves the next ones to its caller.
  for (let [offset, isClosed] = ['-1', false]; !isClosed;) {
    const response = await readWithClient('over', false, offset);
    batches.push(...(await response.json()));
    [offset, isClosed] = [response.offset, response.streamClosed];
  }
  expect(batches.flatMap((batch) => batch.pieces)).toEqual(pieces);
});

for (const live of ['long-poll', 'sse'] as const) {
  test(
    `the client of Durable Streams follows a stream by ${live}, and ends with the run`,
    SHORT,
    async () => {
      await shop.startAtDesk('story', live);
      const response = await readWithClient(live, live);
      const pieces: unknown[] = [];
      shop.cue(live, { emit: ['1'] });
      // Each piece is emitted only after the one before it was read.
      for await (const batch of response.jsonStream()) {
        pieces.push(...(batch.pieces as unknown[]));
        shop.cue(live, pieces.length < 4 ? { emit: [String(pieces.length + 1)] } : 'return');
      }
      expect(pieces).toEqual(['1', '2', '3', '4']);
      expect(response.streamClosed).toBe(true);
      expect((await shop.run(live)).status).toBe('completed');
    },
  );
}

test('the console shows pieces and sends requests only with a key that permits it', async ({ page }) => {
  const signIn = async (key = '') => {
    await page.getByLabel('API key').fill(key);
    await page.getByRole('button', { name: 'Sign in' }).click();
  };
  await shop.startAtDesk('story', 'private');
  shop.cue('private', { emit: ['Dear Ada'] });
  await page.goto(`${shop.api}/runs/private`);
  await signIn(shop.key);
  await expect(page.locator('.stream-text')).toHaveText('Dear Ada');
  await expect(page.getByRole('button', { name: 'Send request…' })).toBeVisible();
  await page.getByRole('button', { name: /^Sign out/ }).click();
  await signIn(await shop.addKey('viewer'));
  await expect(page.locator('.sheet', { hasText: 'Streams' })).toContainText(
    /answer1 batch.*does not permit/,
  );
  await expect(page.getByText('Dear Ada')).toHaveCount(0);
  await expect(page.getByRole('button', { name: 'Send request…' })).toHaveCount(0);
});
