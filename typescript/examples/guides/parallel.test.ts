// Tests of the examples of docs/workflows/parallel.md.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import type { Workflow } from "holdfast";
import { testCluster } from "holdfast/testing";
import * as guide from "./parallel.ts";

const holdfast = await testCluster({ after });
await holdfast.serve({ workflows: guide, steps: guide });

async function outputOf<In, Out>(workflow: Workflow<In[], Out>, id: string, input: In[]): Promise<Out> {
  const run = await holdfast.start(workflow, id, input);
  return await run.result();
}

test("the results have the order of the pages", async () => {
  assert.deepEqual(await outputOf(guide.publish, "site-1", ["home", "contact"]), ["13 bytes", "16 bytes"]);
  await holdfast.checkKeys();
});

test("a newsletter returns the readers that it has not reached", async () => {
  assert.deepEqual(await outputOf(guide.newsletter, "news-1", ["ada", "grace@example.com"]), ["ada"]);
});

test("the first price wins unless a minute passes", async () => {
  assert.equal(await outputOf(guide.price, "price-1", ["slow", "quick"]), 420);
  assert.equal(await outputOf(guide.price, "price-2", ["slow"]), null);
});

test("a roll-out updates two hosts at a time, and tolerates one failure", async () => {
  const begin = await holdfast.now();
  assert.deepEqual(await outputOf(guide.rollOut, "release-1", ["a", "down", "c"]), ["a", "c"]);
  assert.equal((await holdfast.now()).getTime() - begin.getTime(), 120_000);
  await assert.rejects(outputOf(guide.rollOut, "release-2", ["down-1", "down-2", "c"]), { code: "HOST_DOWN" });
});

test("a broken photo does not stop the gallery", async () => {
  const summary = await outputOf(guide.gallery, "gallery-1", ["a.jpg", "b.txt", "c.jpg"]);
  assert.deepEqual(summary, { size: 2000, broken: ["b.txt"] });
});

test("the survey outlives its order", async () => {
  assert.deepEqual(await outputOf(guide.order, "order-1", ["Bonn", "Kiel"]), ["parcel to Bonn", "parcel to Kiel"]);
  assert.equal(await holdfast.run(guide.survey, "order-1~survey").result(), "asked about 2 parcels");
});

test("an order fails with the code of its shipment", async () => {
  await assert.rejects(outputOf(guide.order, "order-2", ["Bonn", ""]), { code: "NO_ADDRESS" });
});

test("all these runs keep their keys in any order", async () => {
  await holdfast.checkKeys();
});
