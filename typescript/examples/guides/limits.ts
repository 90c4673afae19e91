// The examples of docs/workflows/limits.md: limits, serial keys and priorities.

import { type Client, type Limit, type Run, serve, step, Throttled, workflow } from "holdfast";

/** Stands for a service behind HTTP. It refuses its next `refusals` requests, because it is busy. */
export const crm = {
  refusals: 0,

  async put(_customer: string): Promise<Response> {
    if (this.refusals === 0) return new Response();
    this.refusals -= 1;
    return new Response(null, { status: 429, headers: { "Retry-After": "30" } });
  },
};

export const syncCustomer = step("sync-customer", { limit: "crm" }, async (customer: string) => {
  const response = await crm.put(customer);
  if (response.status === 429) throw new Throttled("crm", response.headers.get("Retry-After"));
});

export const syncCustomers = workflow("sync-customers", async (cx, customers: string[]) => {
  await Promise.all(customers.map((customer) => cx.step(syncCustomer, customer)));
  return customers.length;
});

export const limits: Record<string, Limit> = { crm: { rate: 10, per: "1s", concurrency: 5 } };

async function main(): Promise<void> {
  await serve({ queue: "customers", workflows: [syncCustomers], steps: [syncCustomer], limits });
}

// An API that limits the rate of each account.

export const billAccount = step("bill-account", (_account: string) => {});

export const billAccounts = workflow("bill-accounts", async (cx, accounts: string[]) => {
  await Promise.all(accounts.map((account) => cx.step(billAccount, account, { limit: `stripe:${account}` })));
  return accounts.length;
});

export const stripeLimits = { "stripe:*": { rate: 20 } }; // per second

// A fair share of an API for each customer.

export const sendMail = step("send-mail", (_address: string) => {});

export const sendCampaign = workflow("send-campaign", async (cx, to: string[]) => {
  await Promise.all(to.map((address) => cx.step(sendMail, address, { limit: "mail" })));
});

export function startCampaign(client: Client, id: string, customer: string, to: string[]): Promise<Run<void>> {
  return client.start(sendCampaign, id, to, { tenant: customer });
}

export const mailLimits = { mail: { rate: 10 } }; // per second

// Changes of one account, one after the other.

export let balance = 0;

export const readBalance = step("read-balance", () => balance);

export const writeBalance = step("write-balance", (cents: number) => {
  balance = cents;
});

export const deposit = workflow("deposit", async (cx, cents: number) => {
  const sum = (await cx.step(readBalance)) + cents;
  await cx.sleep("1s"); // without a serial key, another deposit would read the same balance meanwhile
  await cx.step(writeBalance, sum);
  return sum;
});

export async function acceptDeposit(client: Client, id: string, account: string, cents: number): Promise<void> {
  await client.start(deposit, id, cents, { serialKey: account });
}

export function syncInBackground(client: Client, customers: string[]): Promise<Run<number>> {
  return client.start(syncCustomers, "sync-1", customers, { priority: -10 }); // all other work comes first
}

if (import.meta.main) await main();
