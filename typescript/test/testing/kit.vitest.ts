// The test kit under vitest. `testing.test.ts` runs this file.

import { signal, step, WaitTimedOut, workflow } from "holdfast";
import { type TestCluster, testCluster } from "holdfast/testing";
import { afterEach, expect, test, vi } from "vitest";

const approval = signal<boolean>("approval");
const notify = step("notify", async (address: string, attempt) => {
  await attempt.sleep(1);
  return `mail to ${address}`;
});
const review = workflow("review", async (cx, address: string) => {
  expect(await cx.wait(approval, { timeout: "3d" }).catch((error) => error)).toBeInstanceOf(WaitTimedOut);
  return await cx.step(notify, address);
});
const clusters: TestCluster[] = [];

afterEach(() => void vi.useRealTimers());

async function resultIn(holdfast: TestCluster): Promise<string> {
  return await (await holdfast.start(review, "review-1", "ada")).result();
}

test.for(["real", "fake"])("a wait of three days passes with %s timers", async (timers, t) => {
  if (timers === "fake") vi.useFakeTimers();
  const holdfast = await testCluster(t);
  clusters.push(holdfast);
  await holdfast.serve({ workflows: [review], steps: [notify] });
  expect(await resultIn(holdfast)).toBe("mail to ada");
  expect((await holdfast.now()).toISOString()).toBe("2026-01-04T00:00:00.000Z");
});

test("each cluster has ended with its test", async () => {
  expect(clusters).toHaveLength(2);
  for (const cluster of clusters) await expect(cluster.now()).rejects.toThrow("has ended");
});

test("vi.fn is a mock, and an expectation that fails in it fails the test", async () => {
  const holdfast = await testCluster();
  await holdfast.serve({ workflows: [review], steps: [notify] });
  const mock = vi.fn((address: string) => {
    expect(address).toBe("grace");
    return "sent";
  });
  holdfast.mock(notify, mock);
  await expect(resultIn(holdfast)).rejects.toMatchObject({ code: "ASSERTION_FAILED" });
  await expect(holdfast.close()).rejects.toThrow("expected 'ada' to be 'grace'");
  expect(mock).toHaveBeenCalledOnce();
});

test("a clock in a workflow is named with its line", async (t) => {
  const holdfast = await testCluster(t);
  const impatient = workflow("impatient", async () => Date.now());
  await holdfast.serve({ workflows: [impatient] });
  const run = await holdfast.start(impatient, "impatient-1");
  await expect(run.result()).rejects.toThrow(/kit\.vitest\.ts:53\b.*Date\.now/);
});
