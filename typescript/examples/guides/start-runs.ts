// The code of docs/workflows/start-runs.md: a client that starts runs, reads them and finds them.

import { Client, ClientError, type Duration, Fail, RunFailed, signal, view, workflow } from "holdfast";

export interface Order {
  item: string;
  cents: number;
}

export const checkout = workflow("checkout", async (cx, order: Order) => {
  await cx.sleep("10m");
  if (order.cents > 100_000) throw new Fail("CARD_DECLINED", "the amount is too high");
  return `receipt for ${order.item}`;
});

const address = signal<string>("address");
const stage = view<string>("stage");

export const delivery = workflow("delivery", async (cx, customer: string) => {
  cx.setAttribute("customer", customer);
  cx.publish(stage, "waiting for the address");
  cx.publish(stage, `sent to ${await cx.wait(address)}`);
});

export function connect(): Client {
  return new Client({ timeout: "5s" }); // reads HOLDFAST_ENDPOINTS and HOLDFAST_KEY
}

export async function placeOrder(client: Client, number: number, order: Order): Promise<string> {
  const run = await client.start(checkout, `order-${number}`, order, { timeout: "1h" });
  return await run.result(); // waits for the end of the run
}

export async function outcome(client: Client, runId: string, timeout: Duration): Promise<string> {
  try {
    return await client.run(checkout, runId).result({ timeout });
  } catch (error) {
    if (error instanceof RunFailed) return `failed with ${error.code}`;
    if (error instanceof ClientError && error.kind === "timed_out") return "still open";
    throw error;
  }
}

export async function sendAddress(client: Client, runId: string, street: string): Promise<void> {
  await client.run(runId).signal(address, street);
}

export async function stageOf(client: Client, runId: string): Promise<string | undefined> {
  return await client.run(runId).view(stage);
}

export async function deliveriesOf(client: Client, customer: string): Promise<string[]> {
  const runs = await client.runs({ workflow: "delivery", attributes: { customer }, limit: 100 });
  return runs.map((run) => run.id);
}

export async function tryToStart(client: Client, runId: string, order: Order): Promise<string> {
  try {
    await client.start(checkout, runId, order);
    return "started";
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    if (error.kind === "id_conflict") return "another order has this ID";
    if (error.kind === "unavailable") return "try again with the same ID";
    throw error;
  }
}

const remoteCheckout = workflow<Order, string>("checkout"); // another program has the code

export async function orderElsewhere(client: Client, order: Order): Promise<string> {
  const run = await client.start(remoteCheckout, "order-1001", order);
  return await run.result();
}
