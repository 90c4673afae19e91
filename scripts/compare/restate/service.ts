// The workflows and the entity of Holdfast's workers, written for Restate: `node service.ts PORT`.

import { createServer } from "node:http2";
import { type Context, createEndpointHandler, type ObjectContext, object, service } from "@restatedev/restate-sdk";
import { newOrder, totalCents } from "../typescript/orders.ts";

async function steps(context: Context, count: number): Promise<number> {
  let total = 0;
  for (let number = 0; number < count; number++) total += await context.run("noop", async () => number);
  return total;
}

async function orders(context: Context, count: number): Promise<number> {
  let cents = 0;
  for (let number = 0; number < count; number++) {
    cents += totalCents(await context.run("fetch-order", async () => newOrder(number)));
  }
  return cents;
}

async function add(context: ObjectContext, amount: number): Promise<number> {
  const sum = ((await context.get<number>("sum")) ?? 0) + amount;
  context.set("sum", sum);
  return sum;
}

const bench = service({ name: "Bench", handlers: { steps, orders } });
const counter = object({ name: "Counter", handlers: { add } });
createServer(createEndpointHandler({ services: [bench, counter] })).listen(Number(process.argv[2]), "127.0.0.1");
