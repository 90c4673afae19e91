// The program `typed`, as the README in the folder `sdk-cases` describes it.

import { type Cx, signal, step, TryAgain, workflow } from "holdfast";
import { z } from "zod";

/** A type with a format of its own: 420 cents are "4.20". */
class Price {
  readonly cents: number;

  constructor(cents: number) {
    this.cents = cents;
  }

  toJSON(): string {
    return (this.cents / 100).toFixed(2);
  }
}

const price = z.string().transform((text) => new Price(Number(text.replace(".", ""))));

/** The second attempt continues with the value that the first one has saved. */
export const double = step("double", { input: price, output: price }, async ({ cents }, attempt) => {
  const saved = await attempt.saved(price);
  if (saved) return saved;
  await attempt.save(new Price(2 * cents), price);
  throw new TryAgain("the result is saved");
});

export const doubled = workflow("doubled", { input: price, output: price }, (cx, input) => cx.step(double, input));

const given = new Price(420);
const doubling = (cx: Cx) => cx.step(double, given);
const WAYS = {
  step: async (cx) => [await cx.step(double, given)],
  other_queue: async (cx) => [await cx.step(double, given, { queue: "other" })],
  child: async (cx) => [await cx.child(doubled, given)],
  branches: (cx) => cx.branches([doubling, doubling]),
  map: (cx) => cx.map(double, [given, given]),
  answer: async (cx) => [await cx.wait(signal("a", price), { ask: "How much?" })],
} satisfies Record<string, (cx: Cx) => Promise<Price[]>>;

export const typed = workflow("typed", async (cx, way: keyof typeof WAYS) => {
  const prices = await WAYS[way](cx);
  await cx.sleep("1s");
  return prices.reduce((sum, { cents }) => sum + cents, 0);
});
