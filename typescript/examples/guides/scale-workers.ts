// The examples of docs/workflows/scale-workers.md.

import { serve, step, workflow } from "holdfast";

// In a real program, this needs a second and 200 MB.
const render = step("render", (page: number) => `page-${page}.png`);

export const book = workflow("book", async (cx, pages: number) => {
  const steps = Array.from({ length: pages }, (_, page) => cx.step(render, page, { movable: true }));
  return await Promise.all(steps);
});

export async function main(): Promise<void> {
  await serve({ queue: "books", workflows: [book], steps: [render], capacity: 8 });
}
