// The workflow of the quickstart with its worker, as `python/examples/hello.py` has it in Python.

import { serve, step, workflow } from "holdfast";

const greet = step("greet", (name: string) => {
  console.log(`greeting ${name}`);
  return `hello, ${name}`;
});

const hello = workflow("hello", async (cx, name: string) => {
  const greeting = await cx.step(greet, name); // recorded, and never repeated
  await cx.sleep("10s"); // needs no worker
  return `${greeting}, ten seconds later`;
});

await serve({ queue: "greetings", workflows: [hello], steps: [greet], capacity: 32 });
