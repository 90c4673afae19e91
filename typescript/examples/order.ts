// The order of the tutorial with its worker, as `python/examples/order.py` has it in Python.

import { Fail, Found, probe, serve, signal, step, Throttled, undo, view, WaitTimedOut, workflow } from "holdfast";
import { z } from "zod";

export interface Order {
  id: string;
  units: number;
  cents: number;
  email: string;
}

export interface Receipt {
  charge: string;
}

export const approval = signal("approval", z.object({ by: z.string(), approved: z.boolean() }));
export const stage = view<string>("stage");

// The services that the steps call. In a real program they are behind HTTP. A repeated key has no further effect.

export class CardDeclined extends Error {}
export class BankBusy extends Error {}

export const bank = {
  charges: new Map<string, Receipt>(),

  async charge(order: Order, key: string): Promise<Receipt> {
    if (order.cents === 0) throw new CardDeclined("the bank refuses this amount");
    const receipt = this.charges.get(key) ?? { charge: `charge of order ${order.id}` };
    this.charges.set(key, receipt);
    return receipt;
  },
};
export const reserved = new Map<string, number>();

// The steps.

export const fetchOrder = step("fetch-order", (id: string): Order => {
  return { id, units: 3, cents: 4200, email: "customer@example.com" };
});

export const charge = step("charge-payment", async (order: Order, attempt) => {
  try {
    return await bank.charge(order, attempt.idempotencyKey); // the key is the same for all attempts
  } catch (error) {
    if (error instanceof CardDeclined) throw new Fail("CARD_DECLINED", error.message); // no retry
    if (error instanceof BankBusy) throw new Throttled("payments", "2s");
    throw error; // any other error retries the step
  }
});

export const findCharge = probe("find-charge", charge, ({ key }) => {
  const receipt = bank.charges.get(key);
  return receipt ? Found.done(receipt) : Found.absent;
});

export const refund = undo("refund-payment", charge, ({ key }) => bank.charges.delete(key));

export const reserve = step("update-inventory", (units: number, attempt) => {
  reserved.set(attempt.idempotencyKey, units);
});

export const release = undo("release-inventory", reserve, ({ key }) => reserved.delete(key));

export const notify = step("notify", (to: string) => console.log(`mail to ${to}: your order has shipped`));

// The workflow.

export const processOrder = workflow("order", { version: 2, input: z.string() }, async (cx, id) => {
  const order = await cx.step(fetchOrder, id);
  cx.publish(stage, "Charging");
  const receipt = await cx.step(charge, order, {
    retry: { delay: "1s", maxAttempts: 5 },
    timeout: "30s", // for each attempt
    reconcile: findCharge, // if the worker dies, look for the charge before charging again
    undo: refund, // runs if the order fails or is cancelled later
    limit: "payments", // a 429 slows down all orders
  });
  cx.publish(stage, "AwaitingApproval");
  const answer = await cx.wait(approval, { ask: `Ship order ${order.id}?`, timeout: "3d" }).catch((error) => {
    throw error instanceof WaitTimedOut ? new Fail("APPROVAL_TIMEOUT", "no answer in 3 days") : error;
  });
  if (!answer.approved) throw new Fail("REJECTED", `by ${answer.by}`);
  cx.publish(stage, "Shipping");
  await cx.step(reserve, order.units, { undo: release });
  const mails = [order.email, "warehouse@example.com"];
  await Promise.all(mails.map((to) => cx.step(notify, to))); // in parallel
  return receipt;
});

export const code = {
  workflows: [processOrder],
  steps: [fetchOrder, charge, findCharge, refund, reserve, release, notify],
};

if (import.meta.main) await serve({ queue: "orders", capacity: 64, ...code });
