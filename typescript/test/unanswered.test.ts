// An at-most-once step without a retry policy is not repeated after a timeout or a broken connection.

import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { test } from "node:test";
import { type Attempt, type Cx, type StepOptions, TryAgain } from "holdfast";
import { SharedCluster } from "./support/shared-cluster.ts";

const cluster = await SharedCluster.start();

/** A payout whose first transfer ends as `first` does. */
function bankWith(first: (attempt: Attempt) => Promise<unknown>, options: StepOptions = {}) {
  const transfer = async (attempt: Attempt) => {
    if (++bank.transfers === 1) await first(attempt);
  };
  const bank = { transfers: 0, payout: (cx: Cx) => cx.run("transfer", transfer, { atMostOnce: true, ...options }) };
  return bank;
}

test("it pauses after a timeout or a broken connection", async (t) => {
  const server = createServer((socket) => socket.on("data", (data) => data.includes("/close") && socket.destroy()));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => void server.close());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const banks = [
    bankWith(() => fetch(`${url}/close`)),
    bankWith(() => fetch(url, { signal: AbortSignal.timeout(50) })),
    bankWith(({ signal }) => fetch(url, { signal }), { timeout: 200 }),
  ];
  for (const bank of banks) {
    assert.match(await cluster.reasonOf(bank.payout), /attempt 1 may have happened/);
    assert.equal(bank.transfers, 1);
  }
});

test("other errors repeat it, and so does a policy of its own", async () => {
  const failed = (code: string) => new TypeError("fetch failed", { cause: Object.assign(new Error(), { code }) });
  const banks = [
    bankWith(() => Promise.reject(new Error("504, timed out"))),
    bankWith(() => Promise.reject(failed("ECONNREFUSED"))),
    bankWith(() => Promise.reject(new TryAgain("timed out"))),
    bankWith(() => Promise.reject(failed("ECONNRESET")), { retry: { maxAttempts: 2 } }),
  ];
  for (const bank of banks) {
    await cluster.outputOf(bank.payout);
    assert.equal(bank.transfers, 2);
  }
});
