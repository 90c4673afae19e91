// Runs the examples of docs/workflows/values.md.

import assert from "node:assert/strict";
import { test } from "node:test";
import { testCluster } from "holdfast/testing";
import * as code from "./values.ts";

test("plain values need no schema, and a date and a bigint arrive with one", async (t) => {
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: code, steps: code });
  const run = await holdfast.start(code.deliver, "delivery-1", { parcel: 2n ** 60n + 1n, due: new Date("2027-01-08") });
  const expected = ["Hello, there!", "Ada has paid 500", "1152921504606846977 on 2027-01-09T00:00:00.000Z"];
  assert.deepEqual(await run.result(), expected);
});
