// The examples of docs/workflows/effects.md: idempotency keys, probes, steps that run at most once, and undos.

import { Fail, Found, probe, StepFailed, step, type Undo, undo, workflow } from "holdfast";

/** Stands for a service behind HTTP. A call with a key that it knows has no further effect. */
class Service {
  readonly effects = new Map<string, string>();
  calls = 0;

  reset(): void {
    this.effects.clear();
    this.calls = 0;
  }

  protected apply(key: string, effect: string): string {
    this.calls += 1;
    this.effects.set(key, effect);
    return effect;
  }
}

class Bank extends Service {
  async charge(cents: number, { key }: { key: string }): Promise<string> {
    return this.apply(key, `receipt for ${cents} cents`);
  }

  async refund({ key }: { key: string }): Promise<void> {
    this.effects.delete(key);
  }
}

class Warehouse extends Service {
  async reserve(sku: string, { key }: { key: string }): Promise<void> {
    this.apply(key, sku);
  }
}

class Mailer extends Service {
  async send(text: string, { key }: { key: string }): Promise<void> {
    this.apply(key, text);
  }
}

/** Stands for a service that sends another invoice at each call, and can look one up by its reference. */
export const billing = {
  references: [] as string[],

  async send(_cents: number, reference: string): Promise<string> {
    return `invoice-${this.references.push(reference)}`;
  },

  async find(reference: string): Promise<string | undefined> {
    return this.references.includes(reference) ? `invoice-${this.references.indexOf(reference) + 1}` : undefined;
  },
};

export const bank = new Bank();
export const warehouse = new Warehouse();
export const bookings = new Map<string, string>();
export const mailer = new Mailer();

interface Order {
  address: string;
  cents: number;
}

export const charge = step("charge", async (cents: number, attempt) => {
  return await bank.charge(cents, { key: attempt.idempotencyKey }); // returns a receipt
});

export const refund = undo("refund", charge, async ({ key }) => {
  await bank.refund({ key }); // the key finds the charge even if its response was lost
});

export const ship = step("ship", (address: string) => {
  if (!address) throw new Fail("NO_ADDRESS", "the order has no address"); // not retried
});

export const checkout = workflow("checkout", async (cx, order: Order) => {
  const receipt = await cx.step(charge, order.cents, { undo: refund });
  await cx.step(ship, order.address); // if this fails, the charge is refunded
  return receipt;
});

export const reserve = step("reserve", async ({ sku, units }: { sku: string; units: number }, attempt) => {
  for (let unit = (await attempt.progress<number>()) ?? 0; unit < units; unit++) {
    await warehouse.reserve(sku, { key: `${attempt.idempotencyKey}/${unit}` });
    await attempt.heartbeat(unit + 1); // throws if the attempt has to stop
  }
});

export const restock = workflow("restock", async (cx, units: number) => {
  await cx.step(reserve, { sku: "chair", units });
});

export const sendInvoice = step("send-invoice", async (cents: number, attempt) => {
  return await billing.send(cents, attempt.idempotencyKey); // the key is the reference
});

export const findInvoice = probe("find-invoice", sendInvoice, async ({ key }) => {
  const number = await billing.find(key);
  return number === undefined ? Found.absent : Found.done(number);
});

export const bill = workflow("bill", async (cx, cents: number) => {
  return await cx.step(sendInvoice, cents, { reconcile: findInvoice });
});

export const transfer = step("transfer", (cents: number) => `${cents} cents sent`);

export const payout = workflow("payout", async (cx, cents: number) => {
  return await cx.step(transfer, cents, {
    atMostOnce: true, // if its worker dies, the run pauses, since the money may have moved
    retry: { maxAttempts: 1, onGiveUp: "pause" }, // the same after an error
  });
});

export const apologize = step("apologize", async ({ input: customer }: Undo<string>, attempt) => {
  await mailer.send(`Dear ${customer}, your order is cancelled.`, { key: attempt.idempotencyKey });
});

export const preorder = workflow("preorder", async (cx, customer: string) => {
  await cx.addUndo(apologize, customer);
  await cx.sleep("1d");
});

export const book = step("book", (part: string, attempt) => {
  if (part === "full hotel") throw new Fail("SOLD_OUT", `${part} cannot be booked`);
  bookings.set(attempt.idempotencyKey, part);
  return part;
});

export const cancelBooking = undo("cancel-booking", book, ({ key }) => bookings.delete(key));

export const trip = workflow("trip", async (cx, plans: string[][]) => {
  for (const plan of plans) {
    const start = await cx.mark();
    try {
      return await Promise.all(plan.map((part) => cx.step(book, part, { undo: cancelBooking })));
    } catch (error) {
      if (!(error instanceof StepFailed)) throw error;
      await cx.undoTo(start); // cancels what this plan has booked
    }
  }
  throw new Fail("SOLD_OUT", "no plan can be booked as a whole");
});
