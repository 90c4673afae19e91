// The code of docs/workflows/schedules.md: reports and invoices that schedules start.

import { Client, Fail, startWorker, step, type Worker, workflow } from "holdfast";

export const mailReport = step("mail-report", (topic: string) => `the report of ${topic}`);
export const report = workflow("report", async (cx, topic: string) => await cx.step(mailReport, topic));

export async function scheduleReports(client: Client): Promise<void> {
  await client.createSchedule(report, "sales-report", "sales", {
    cron: "0 9 * * MON-FRI",
    zone: "Europe/Berlin",
    overlap: "queue", // a report that takes days delays the next one
  });
}

export async function startReports(client = new Client()): Promise<Worker> {
  const worker = await startWorker({ queue: "reports", workflows: [report], steps: [mailReport], client });
  await scheduleReports(client); // the worker has registered the workflow by now
  return worker;
}

export const sendInvoices = step("send-invoices", (month: string) => `the invoices of ${month} are sent`);

export const invoices = workflow("invoices", async (cx) => {
  const time = cx.scheduledFor();
  if (!time) throw new Fail("NO_MONTH", "only a schedule starts this workflow");
  return await cx.step(sendInvoices, time.date.slice(0, "2026-12".length));
});

export async function startReportsEarlier(client: Client): Promise<void> {
  await client.schedule("sales-report").update({ cron: "30 8 * * MON-FRI", priority: 10 });
}
