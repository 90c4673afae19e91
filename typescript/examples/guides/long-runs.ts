// The examples of docs/workflows/long-runs.md: a loop that folds its journal, and a large value.

import { type Duration, step, workflow } from "holdfast";

export const sent: number[] = [];

export const sendDigest = step("send-digest", (round: number) => {
  sent.push(round);
});

const ROUNDS_PER_FOLD = 3; // in a real program, a thousand

export const digest = workflow("digest", async (cx, rounds: { count: number; pause: Duration }) => {
  const first = cx.folded<number>() ?? 0; // undefined until the first fold
  const end = Math.min(rounds.count, first + ROUNDS_PER_FOLD);
  for (let round = first; round < end; round++) {
    await cx.step(sendDigest, round);
    await cx.sleep(rounds.pause);
  }
  if (end < rounds.count) return cx.fold(end); // the function begins again, and `folded` returns `end`
  return end;
});

/** Stands for a program that transcribes a recording of this length. */
export const transcribe = step("transcribe", (minutes: number) => "so you see ".repeat(3000 * minutes));
export const countWords = step("count-words", (text: string) => text.trim().split(" ").length);

export const transcript = workflow("transcript", async (cx, minutes: number) => {
  const text = await cx.step(transcribe, minutes); // may have up to 32 MiB
  return await cx.step(countWords, text);
});
