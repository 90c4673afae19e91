// Tests of the code of docs/workflows/schedules.md.

import assert from "node:assert/strict";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { Client } from "holdfast";
import { testCluster } from "holdfast/testing";
import { TestNode } from "../../test/support/cluster.ts";
import { invoices, report, scheduleReports, sendInvoices, startReports, startReportsEarlier } from "./schedules.ts";

test("the invoices are for the month of their run", async (t) => {
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [invoices], steps: [sendInvoices] });
  const run = await holdfast.start(invoices, "monthly/2026-12-01T00:00:00+01:00");
  assert.equal(await run.result(), "the invoices of 2026-12 are sent");
});

test("the report is scheduled for nine o'clock in Berlin", async (t) => {
  const folder = await mkdtemp(join(tmpdir(), "reports-"));
  const client = new Client({ endpoints: `file:${folder}` }); // a real node, which ends with its folder
  const worker = await startReports(client);
  t.after(async () => {
    await worker.stop();
    await client.close();
    await rm(folder, { recursive: true, maxRetries: 5 });
  });

  const schedule = client.schedule("sales-report");
  const { next } = await schedule.describe();
  assert.equal(next[0]?.toLocaleTimeString("en-GB", { timeZone: "Europe/Berlin" }), "09:00:00");
  const runId = await schedule.trigger(); // starts a run now
  assert.equal(await client.run(report, runId).result(), "the report of sales");
});

test("an update moves the reports, and keeps their zone", async (t) => {
  const node = await TestNode.inFolder(t);
  await node.serve({ workflows: [report] });
  await scheduleReports(node.client);
  await startReportsEarlier(node.client);
  const { cron, zone, priority } = await node.client.schedule("sales-report").describe();
  assert.deepEqual([cron, zone, priority], ["30 8 * * MON-FRI", "Europe/Berlin", 10]);
});
