// The workflow that docs/workflows/test.md tests. It writes the same journals as `client/examples/testing`.

import { Client, log, signal, step, WaitTimedOut, workflow } from "holdfast";

export const collected = signal<string>("collected");
export const charges = new Set<string>(); // stands for a bank that charges once for each idempotency key

export const charge = step("charge", (_cents: number, attempt) => {
  charges.add(attempt.idempotencyKey);
  return `receipt ${charges.size}`;
});

export const remind = step("remind", (receipt: string) => log.debug(`please collect your parcel (${receipt})`));

export const order = workflow("order", async (cx, cents: number) => {
  const receipt = await cx.step(charge, cents);
  try {
    const customer = await cx.wait(collected, { timeout: "3d" });
    return `${receipt}, collected by ${customer}`;
  } catch (error) {
    if (!(error instanceof WaitTimedOut)) throw error;
    await cx.step(remind, receipt);
    return `${receipt}, reminded`;
  }
});

const client = new Client();

export async function POST(request: Request): Promise<Response> {
  const { id, cents } = (await request.json()) as { id: string; cents: number };
  await client.start(order, `order-${id}`, cents);
  return new Response(null, { status: 202 });
}
