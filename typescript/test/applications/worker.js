// The worker of applications.test.ts.

import { exec, execSync } from "node:child_process";
import { promisify } from "node:util";
import { serve, step, TryAgain, workflow } from "holdfast";

const [queue, lock] = process.argv.slice(2);

const convert = step("convert", { timeout: "500ms" }, async () => {
  await (queue === "blocking" ? execSync : promisify(exec))(`flock ${lock} sleep 100; true`);
});

const render = step("render", async (_, attempt) => {
  const pixels = new Array(1 << 20).fill(0.5);
  await attempt.sleep("2s");
  return pixels.length;
});

const upload = step("upload", () => {
  throw new TryAgain("the service is down", { after: "1h" });
});

const job = workflow(queue, async (cx, document) => {
  const letters = [...document];
  await cx.step({ render, upload }[queue] ?? convert);
  return letters.length;
});

await serve({ queue, workflows: [job], steps: [convert, render, upload] });
