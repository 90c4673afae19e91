/**
 * Decodes payloads that the codec of an SDK has encoded, for example encrypted.
 *
 * Only the browser of the user and a service of the user see them decoded: the nodes just tell the address of that service. It gets
 * `{"payloads": ["base64", …]}` and returns `{"payloads": […]}` with the JSON of each, in the same order.
 */
import { parse } from '../lib/format/json';

/** Payloads that are shown at the same time are sent together. */
const GATHER_MS = 20;
const TOGETHER_MAX = 100;
const TIMEOUT_MS = 10_000;

interface Waiting {
  encoded: string;
  resolve: (value: unknown) => void;
  reject: (error: Error) => void;
}

let waiting: Waiting[] = [];

export function decode(decoder: string, encoded: string): Promise<unknown> {
  return new Promise((resolve, reject) => {
    if (waiting.push({ encoded, resolve, reject }) === 1) setTimeout(() => sendAll(decoder), GATHER_MS);
  });
}

async function sendAll(decoder: string) {
  const all = waiting;
  waiting = [];
  for (let first = 0; first < all.length; first += TOGETHER_MAX) {
    const some = all.slice(first, first + TOGETHER_MAX);
    try {
      const payloads = await send(
        decoder,
        some.map(({ encoded }) => encoded),
      );
      some.forEach(({ resolve }, index) => {
        resolve(payloads[index]);
      });
    } catch (error) {
      for (const { reject } of some) reject(error as Error);
    }
  }
}

async function send(decoder: string, payloads: string[]): Promise<unknown[]> {
  const response = await fetch(decoder, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ payloads }),
    signal: AbortSignal.timeout(TIMEOUT_MS),
  });
  if (!response.ok) throw new Error(`the decoder answered with HTTP ${response.status}`);
  const decoded = (parse(await response.text()) as { payloads?: unknown }).payloads;
  if (!Array.isArray(decoded) || decoded.length !== payloads.length) {
    throw new Error(`the decoder returned no list of ${payloads.length} payloads`);
  }
  return decoded;
}
