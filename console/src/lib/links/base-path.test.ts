import { afterEach, expect, test, vi } from 'vitest';

afterEach(() => {
  vi.unstubAllGlobals();
  vi.resetModules();
});

/** Loads the module as a page does whose `<base>` leads to this address. */
async function servedAt(baseURI: string) {
  vi.stubGlobal('document', { baseURI });
  return import('./base-path');
}

test('behind the prefix of a proxy, every page has it in its address', async () => {
  const { href, pathOf } = await servedAt('https://tools.example/holdfast/');
  expect(href('/runs')).toBe('/holdfast/runs');
  expect(pathOf('/holdfast/runs')).toBe('/runs');
  expect(pathOf('/holdfast/')).toBe('/');
});

test('at the root of a node, addresses stay as they are', async () => {
  const { href, pathOf } = await servedAt('http://localhost:7100/');
  expect(href('/runs')).toBe('/runs');
  expect(pathOf('/')).toBe('/');
});

test('a path is filled in, and the query has only values that are set', async () => {
  const { pathWith } = await servedAt('http://localhost:7100/');
  const params = { status: undefined, workflow: '', stale: false, page_size: 50 };
  expect(pathWith('/runs', params)).toBe('/runs?page_size=50');
  expect(pathWith('/runs', {})).toBe('/runs');
  expect(pathWith('/runs/{id}/journal', { id: 'orders/1?', from: 0 })).toBe(
    '/runs/orders%2F1%3F/journal?from=0',
  );
});

test('an ID of dots does not become a relative path', async () => {
  const { pathWith } = await servedAt('http://localhost:7100/');
  const path = pathWith('/runs/{id}/journal', { id: '..' });
  expect(new URL(path, 'http://localhost:7100/').pathname).toBe('/runs/..%20/journal');
});
