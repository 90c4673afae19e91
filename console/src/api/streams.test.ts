import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { passagesOf } from '../lib/run/transcript';
import { sessionState } from './session';
import { followStream, type StreamState } from './streams';

const CLOSED = { 'stream-closed': 'true' };
let tab: EventTarget & { hidden: boolean };

beforeEach(() => {
  tab = Object.assign(new EventTarget(), { hidden: false });
  vi.stubGlobal('document', tab);
});

afterEach(() => {
  vi.unstubAllGlobals();
  sessionState.value = { ...sessionState.value, decoder: null };
});

function page(position: string, pieces: unknown, headers = {}): Response {
  const batch = { position, pieces, entry: 0, step: 'answer', retry: false };
  return Response.json([batch], { headers: { 'stream-next-offset': position, ...headers } });
}

/** Follows a stream to its end, with these answers to its requests. */
function follow(...answers: (Response | Error)[]) {
  const offsets: (string | null)[] = [];
  const states: StreamState[] = [];
  vi.stubGlobal('fetch', async (url: string) => {
    offsets.push(new URLSearchParams(url.split('?')[1]).get('offset'));
    const answer = answers.shift();
    if (answer instanceof Error) throw answer;
    return answer;
  });
  const done = followStream({ id: 'r', name: 'answer' }, new AbortController().signal, (state) =>
    states.push(state),
  );
  const last = done.then(() => {
    const { transcript, ...state } = states.at(-1) as StreamState;
    return {
      ...state,
      parts: passagesOf(transcript).flatMap(({ parts }) => parts.map(({ value }) => value)),
    };
  });
  return { offsets, states, last };
}

test('a broken connection is not the end, and the reader continues at its position', async () => {
  const nothing = new Response(null, { status: 204, headers: { 'stream-next-offset': '01' } });
  const { offsets, states, last } = follow(
    page('01', ['a']),
    nothing,
    new Error('reset'),
    page('02', ['b'], CLOSED),
  );
  expect((await last).parts).toEqual(['ab']);
  expect(offsets).toEqual(['-1', '01', '01', '01']);
  expect(states.map(({ phase }) => phase)).toEqual(['live', 'live', 'reconnecting', 'ended']);
});

test('a reader whose position is deleted begins again, and joins no text across the gap', async () => {
  const gone = Response.json({ code: 'HF2012' }, { status: 410 });
  const rest = page('09', ['z'], { ...CLOSED, 'x-holdfast-truncated': 'true' });
  const { offsets, last } = follow(page('01', ['a']), gone, rest);
  expect(await last).toMatchObject({ parts: ['z'], isTruncated: true });
  expect(offsets).toEqual(['-1', '01', '-1']);
});

test('a refusal ends the reader, which keeps what it has', async () => {
  const deleted = Response.json({ code: 'HF3003', detail: 'no such run' }, { status: 404 });
  expect(await follow(page('01', ['a']), deleted).last).toMatchObject({
    parts: ['a'],
    phase: 'failed',
    error: 'no such run',
  });
});

test('batches of a codec are decoded, and stay encoded if the decoder fails', async () => {
  sessionState.value = { ...sessionState.value, decoder: 'https://decoder.example/decode' };
  const encoded = { $base64: btoa('\0secret') };
  const decoded = Response.json({ payloads: [['a', 'b']] });
  const { last } = follow(page('01', encoded), decoded, page('02', encoded, CLOSED), new Error('refused'));
  expect((await last).parts).toEqual(['ab', encoded]);
});

test('a hidden tab reads nothing until it is shown', async () => {
  tab.hidden = true;
  const { offsets, last } = follow(page('01', ['a'], CLOSED));
  await new Promise((resolve) => setImmediate(resolve));
  expect(offsets).toEqual([]);
  tab.hidden = false;
  tab.dispatchEvent(new Event('visibilitychange'));
  expect((await last).parts).toEqual(['a']);
});
