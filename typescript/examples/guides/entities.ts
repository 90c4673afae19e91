// The examples of docs/workflows/entities.md: accounts that pay bills, and each other.

import { type Client, entity, Fail, RequestPending, RequestRefused, serve, step, undo, workflow } from "holdfast";
import { z } from "zod";

/** Stands for a bank, which makes one payment for each idempotency key. */
export const paid = new Map<string, number>();

export interface Bill {
  id: string;
  payee: string;
  cents: number;
}

export const wire = step("wire", (bill: Bill, attempt) => {
  paid.set(attempt.idempotencyKey, bill.cents);
});

export const recall = undo("recall", wire, ({ key }) => paid.delete(key));

export const notifyPayee = step("notify-payee", (bill: Bill) => {
  if (!bill.payee) throw new Fail("NO_PAYEE", "the bill names no payee");
});

export const chargeCard = step("charge-card", (cents: number, attempt) => {
  paid.set(attempt.idempotencyKey, cents);
});

export const collectFee = workflow("collect-fee", (cx, cents: number) => cx.step(chargeCard, cents));

const FEE_CENTS = 5;

interface Account {
  cents: number;
  plan: string | null;
}

function debit(state: Account, cents: number): void {
  if (cents > state.cents) throw new Fail("NO_FUNDS", "the balance is too low");
  state.cents -= cents;
}

export const account = entity("account", {
  state: (): Account => ({ cents: 0, plan: null }),
  handlers: {
    async deposit(_cx, state, cents: number) {
      state.cents += cents;
      return state.cents;
    },

    async withdraw(_cx, state, cents: number) {
      debit(state, cents);
      return state.cents;
    },

    async pay(cx, state, bill: Bill) {
      debit(state, bill.cents);
      await cx.step(wire, bill, { undo: recall });
      await cx.step(notifyPayee, bill); // if this fails, the money is recalled and the balance stays
      return state.cents;
    },

    async subscribe(cx, state) {
      state.plan = cx.requestId;
      cx.send(cx.runId, account.handlers.chargeFee, state.plan, { delay: "30d" });
    },

    async chargeFee(cx, state, plan: string) {
      if (plan !== state.plan) return; // the account was closed, or has a newer plan
      cx.start(collectFee, `fee-${cx.requestId}`, FEE_CENTS);
      cx.send(cx.runId, account.handlers.chargeFee, plan, { delay: "30d" });
    },

    async close(cx, state) {
      if (state.cents !== 0) throw new Fail("NOT_SETTLED", "the balance is not zero");
      cx.endEntity();
    },
  },
});

export async function payBill(client: Client, user: string, bill: Bill): Promise<string> {
  const payer = client.entity(account, `account-${user}`);
  try {
    const left = await payer.request(account.handlers.pay, bill, { id: bill.id, timeout: "10s" });
    return `You have ${left} cents left.`;
  } catch (error) {
    if (error instanceof RequestRefused) return `Sorry, ${error.message}.`;
    if (error instanceof RequestPending) return "We are still working on your payment.";
    throw error;
  }
}

export async function balanceOf(client: Client, user: string): Promise<number> {
  const state = await client.entity(account, `account-${user}`).state();
  return state.cents;
}

export const transfer = workflow("transfer", async (cx, order: { source: string; target: string; cents: number }) => {
  const { deposit, withdraw } = account.handlers;
  await cx.request(order.source, withdraw, order.cents, { undo: deposit });
  await cx.request(order.target, deposit, order.cents, { undo: withdraw, timeout: "1m" });
});

export const accountV2 = entity("account", {
  version: 2,
  state: () => ({ balance: 0 }),
  migrate: ({ cents, ...others }) => ({ balance: cents, ...others }), // it also gets the states of version 2
  dropped: ["plan"],
  handlers: {
    async deposit(_cx, state, cents: number) {
      state.balance += cents;
      return state.balance;
    },
  },
});

export const card = entity("card", {
  schema: z.object({ points: z.int(), lastUsed: z.date().nullable() }),
  state: () => ({ points: 0, lastUsed: null }),
  inputs: { collect: z.int().positive() },
  handlers: {
    async collect(cx, state, points) {
      state.points += points;
      state.lastUsed = cx.now();
    },
  },
});

if (import.meta.main) {
  await serve({
    queue: "accounts",
    workflows: [account, transfer, collectFee],
    steps: [wire, recall, notifyPayee, chargeCard],
  });
}
