import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { SilenceTimeout } from './silence';

beforeEach(() => {
  vi.useFakeTimers();
});
afterEach(() => {
  vi.useRealTimers();
});

test('an answer has time as long as parts of it arrive', async () => {
  const silence = new SilenceTimeout(5_000);
  const answer = new TransformStream();
  const text = silence.textOf(new Response(answer.readable));
  const writer = answer.writable.getWriter();
  for (const part of ['a', 'b', 'c']) {
    await vi.advanceTimersByTimeAsync(4_000);
    await writer.write(new TextEncoder().encode(part));
  }
  await writer.close();
  expect(await text).toBe('abc');
  expect(silence.signal.aborted).toBe(false);
  silence.stop();
});

test('a request ends if nothing arrives', async () => {
  const silence = new SilenceTimeout(5_000);
  await vi.advanceTimersByTimeAsync(4_999);
  expect(silence.signal.aborted).toBe(false);
  await vi.advanceTimersByTimeAsync(1);
  expect(silence.signal.aborted).toBe(true);
});
