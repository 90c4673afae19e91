// Tests of the examples of docs/workflows/scale-workers.md.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { step } from "holdfast";
import { testCluster } from "holdfast/testing";
import { book } from "./scale-workers.ts";

test("movable steps use all workers, each within its capacity", async (t) => {
  const holdfast = await testCluster(t);
  for (const name of ["first", "second"]) {
    let running = 0;
    const render = step("render", async (_page: number) => {
      running += 1;
      const result = running <= 2 ? name : "too many";
      await setTimeout(10);
      running -= 1;
      return result;
    });
    await holdfast.serve({ workflows: [book], steps: [render], capacity: 2 });
  }
  const run = await holdfast.start(book, "book-1", 12);
  assert.deepEqual(new Set(await run.result()), new Set(["first", "second"]));
});

test("a wrong capacity is named", async (t) => {
  const holdfast = await testCluster(t);
  for (const capacity of [0, 2.5, Number.NaN]) {
    await assert.rejects(async () => holdfast.serve({ workflows: [book], capacity }), /capacity is the number/);
  }
});
