/** What the tests do to the cluster, over the public API. */
import { expect, type Page } from '@playwright/test';
import type { Answer, Node, Run, Status } from '../src/api/types';

export const API = process.env.HOLDFAST_API ?? '';

export async function call<T>(address: string, path: string, body?: object, key?: string): Promise<T> {
  const headers: Record<string, string> = key ? { authorization: `Bearer ${key}` } : {};
  const post = {
    method: 'POST',
    headers: { ...headers, 'content-type': 'application/json' },
    body: JSON.stringify(body),
  };
  const response = await fetch(`${address}/api/v1${path}`, body ? post : { headers });
  if (!response.ok) throw new Error(`${path}: ${response.status} ${await response.text()}`);
  return response.json() as Promise<T>;
}

/** Starts an order. After the charge, it waits for an approval. */
export async function startOrder(id: string, address = API, attributes = {}) {
  await call(address, '/runs', { workflow: 'order', id, input: id, attributes });
}

/** Starts an order and returns when it waits for its approval. */
export async function startWaitingOrder(id: string, attributes = {}) {
  await startOrder(id, API, attributes);
  await expectStatus(id, 'waiting');
}

/** Adds a schedule that starts no run during the tests. */
export async function addSchedule(name: string) {
  await call(API, '/schedules', { name, workflow: 'order', input: name, every: '1000d' });
}

/** Waits until the run has this status. */
export async function expectStatus(id: string, status: Status) {
  await expect(async () => expect(await statusOf(id)).toBe(status)).toPass();
}

export async function statusOf(id: string): Promise<Status> {
  return (await call<Run>(API, `/runs/${encodeURIComponent(id)}`)).status;
}

export async function nodes(address = API): Promise<Node[]> {
  return (await call<Answer<'get', '/cluster/nodes'>>(address, '/cluster/nodes')).nodes;
}

export async function markPage(page: Page) {
  await page.evaluate(() => Object.assign(window, { isMarked: true }));
}

/** Whether the page was not reloaded since `markPage`. */
export async function isMarked(page: Page): Promise<boolean> {
  return page.evaluate(() => 'isMarked' in window);
}
