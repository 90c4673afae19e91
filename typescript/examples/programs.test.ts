// Starts the examples as programs on a real node.

import assert from "node:assert/strict";
import { test } from "node:test";
import { workflow } from "holdfast";
import { TestNode, until } from "../test/support/cluster.ts";
import { Program } from "../test/support/program.ts";

test("the examples work as their comments say", async (t) => {
  const node = await TestNode.start(t);
  const start = (file: string, ...args: string[]) =>
    new Program(t, new URL(file, import.meta.url), { args, env: node.env });
  const [hello, order, shop] = [start("hello.ts"), start("order.ts"), start("shop.ts")];

  await hello.printed(/serving queue greetings/);
  await node.client.start(workflow<string, string>("hello"), "hello-1", "world");
  await hello.printed(/greeting world/);

  await order.printed(/serving queue orders: workflow order@v2/);

  await start("guides/limits.ts").printed(/serving queue customers/);
  await until(async () => (await node.command(["limit", "list"])).includes("10/s"));

  await shop.printed(/serving queue purchases/);
  assert.equal(await start("shop.ts", "1001").succeeded(), "receipt-1001, last stage: shipping\n");
  assert.equal(await shop.stop(), 0);
});
