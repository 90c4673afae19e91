// An order with a payment, an approval and a delivery. `node shop.ts` is its worker.
//
// Start `holdfast dev` in one terminal, and the worker in another. Then `node shop.ts 1001` starts an order, approves it
// and waits for its end. Kill the worker while it is running, and start it again.

import { Client, Fail, serve, signal, step, undo, view, WaitTimedOut, workflow, yesOrNo } from "holdfast";

export interface Order {
  id: string;
  cents: number;
  people: string[];
}

export interface Receipt {
  number: string;
}

export const approval = signal("approval", yesOrNo);
export const stage = view<string>("stage");

// The bank that the steps call. In a real program it is a service behind HTTP. A repeated key has no further effect.
export const charges = new Map<string, Receipt>();

// The steps. They are ordinary functions, with or without `async`, and any error retries them.

export const fetchOrder = step("fetch-order", (id: string): Order => {
  return { id, cents: 4200, people: ["customer@example.com", "warehouse@example.com"] };
});

export const charge = step(
  "charge",
  { retry: { maxAttempts: 5 }, timeout: "30s", limit: "payments" },
  (order: Order, attempt): Receipt => {
    if (order.cents <= 0) throw new Fail("CARD_DECLINED", "the bank refuses this amount"); // not retried
    const receipt = { number: `receipt-${order.id}` };
    charges.set(attempt.idempotencyKey, receipt);
    return receipt;
  },
);

// The key finds the charge even if its answer was lost.
export const refund = undo("refund", charge, ({ key }) => charges.delete(key));

export const notify = step("notify", (to: string) => console.log(`mail to ${to}: your order has shipped`));

// The workflow. It does no I/O itself, so another worker can replay it after a crash.

export const purchase = workflow("purchase", async (cx, id: string) => {
  const order = await cx.step(fetchOrder, id);
  const receipt = await cx.step(charge, order, { undo: refund }); // refunded if the order fails or is cancelled later
  cx.publish(stage, "awaiting approval");
  const approved = await cx.wait(approval, { ask: `Ship order ${order.id}?`, timeout: "3d" }).catch((error) => {
    throw error instanceof WaitTimedOut ? new Fail("APPROVAL_TIMEOUT", "no answer in 3 days") : error;
  });
  if (!approved) throw new Fail("REJECTED", "the order was not approved");
  cx.publish(stage, "shipping");
  await Promise.all(order.people.map((to) => cx.step(notify, to))); // in parallel
  return receipt;
});

export const shop = { workflows: [purchase], steps: [fetchOrder, charge, refund, notify] };

async function submit(id: string): Promise<void> {
  const run = await new Client().start(purchase, `purchase-${id}`, id); // a repeated call returns the same run
  await run.signal(approval, true);
  const receipt = await run.result();
  console.log(`${receipt.number}, last stage: ${await run.view(stage)}`);
}

if (import.meta.main) {
  const id = process.argv[2];
  if (id) await submit(id);
  else await serve({ queue: "purchases", ...shop }); // until SIGTERM or Ctrl-C
}
