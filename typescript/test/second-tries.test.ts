// The retry of a dead letter, a restart and the next attempt of a child inherit what the first try has left.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { beforeEach, type TestContext, test } from "node:test";
import { entity, Fail, type HandlerCode, type Run, request, StepFailed, setLogger, step, workflow } from "holdfast";
import { testCluster } from "holdfast/testing";

setLogger(() => {});

/** It pays once for each idempotency key. */
class Bank {
  readonly payments = new Map<string, string>();
  declined: string[] = [];
  unanswered: string[] = [];
  isMailDown = true;

  pay(key: string, bill: string): void {
    if (this.declined.includes(bill)) throw new Fail("DECLINED");
    if (!this.payments.has(key)) this.payments.set(key, bill);
    if (this.unanswered.includes(bill)) throw new Error("the response is lost");
  }

  paid(): string[] {
    return [...this.payments.values()];
  }
}

let bank = new Bank();
beforeEach(() => {
  bank = new Bank();
});

const wire = step("wire", { retry: "never" }, (bill: string, attempt) => bank.pay(attempt.idempotencyKey, bill));
const transfer = step("transfer", { atMostOnce: true, retry: "never" }, (bill: string) => bank.pay(randomUUID(), bill));
const mail = step("mail", () => {
  if (bank.isMailDown) throw new Fail("NO_MAIL");
});

const ledger = entity("ledger", {
  state: () => ({ cents: 0 }),
  handlers: {
    deposit(_cx, state, cents: number) {
      state.cents += cents;
    },
    withdraw(_cx, state, cents: number) {
      if (cents > state.cents) throw new Fail("NO_FUNDS");
      state.cents -= cents;
    },
  },
});
const { deposit, withdraw } = ledger.handlers;

function broken(): void {
  throw new TypeError("no currency");
}

const brokenLedger = entity("ledger", {
  version: 2,
  state: () => ({ cents: 0 }),
  handlers: { deposit: broken, withdraw: broken },
});

type Books = { owesFee: boolean; booked: string[] };
type Code = HandlerCode<Books, string, unknown>;

const pay = request<string, void>("pay");
const setFee = request<boolean, void>("setFee");
const standingOrder = workflow("standing-order", async (cx) => cx.send("ada", pay, "rent"));
const workflows = [standingOrder, ledger, brokenLedger];
const steps = [wire, transfer, mail];

/** Its handler `pay` runs this code, and then books the bill. */
function accountWith(code: Code) {
  return entity("account", {
    state: (): Books => ({ owesFee: false, booked: [] }),
    handlers: {
      async pay(cx, books, bill: string) {
        await code(cx, books, bill);
        books.booked.push(bill);
      },
      setFee(_cx, books, owesFee: boolean) {
        books.owesFee = owesFee;
      },
    },
  });
}

async function lossesOf(run: Run): Promise<string[]> {
  return (await run.describe()).losses.map(({ code }) => code);
}

async function setUp(t: TestContext, code: Code) {
  const holdfast = await testCluster(t);
  const account = accountWith(code);
  await holdfast.serve({ workflows: [account, ...workflows], steps });
  await holdfast.deploy("ledger", 1);
  const ada = holdfast.entity(account, "ada");
  await ada.request(setFee, false);
  return {
    holdfast,
    ada,
    till: holdfast.entity(ledger, "ledger"),
    async orderRent(): Promise<void> {
      await holdfast.execute(standingOrder, "order");
      await holdfast.advance("2m");
    },
    async fixAndRetry(): Promise<void> {
      bank.isMailDown = false;
      const ids = (await ada.deadLetters()).map(({ id }) => id);
      assert.equal(await ada.retryDeadLetters(...ids), 1);
      await holdfast.advance("2m");
    },
    async outcome() {
      await holdfast.advance();
      return { paid: bank.paid(), booked: (await ada.state()).booked, losses: await lossesOf(ada) };
    },
  };
}

const ONCE = { paid: ["rent"], booked: ["rent"], losses: [] };

const payFeeAndBill: Code = async (cx, books, bill) => {
  if (books.owesFee) await cx.step(wire, "fee");
  await cx.step(wire, bill);
  await cx.step(mail);
};

const payWithTime: Code = async (cx, _books, bill) => {
  await cx.step(wire, `${bill} in minute ${cx.now().getUTCMinutes()}`);
  await cx.step(mail);
};

test("a retry does not repeat a completed at-most-once step", async (t) => {
  const { ada, orderRent, fixAndRetry, outcome } = await setUp(t, async (cx, _books, bill) => {
    await cx.step(transfer, bill);
    await cx.step(mail);
  });
  await orderRent();
  const [letter] = await ada.deadLetters();
  const left = letter?.leftovers.find(({ operation }) => operation === "step transfer");
  assert.deepEqual(
    [left?.state, left?.inheritance, left?.input, letter?.targetRunId],
    ["done", "result", "rent", null],
  );
  await fixAndRetry();
  assert.deepEqual(await outcome(), ONCE);
});

test("a fee that has become due pauses the retry, and is paid as new", async (t) => {
  const { ada, orderRent, fixAndRetry, outcome } = await setUp(t, payFeeAndBill);
  await orderRent();
  await ada.request(setFee, true);
  await fixAndRetry();
  const { status, unmatched, leftovers } = await ada.describe();
  assert.deepEqual([status, unmatched], ["paused", { operation: "step wire", input: "fee" }]);
  assert.deepEqual(
    leftovers.map(({ input, inheritance }) => [input, inheritance]),
    [["rent", "same_key"]],
  );
  await ada.resume("the fee is another payment", { asNew: true });
  assert.deepEqual(await outcome(), { ...ONCE, paid: ["rent", "fee"] });
  assert.equal((await ada.describe()).unmatched, null);
});

test("a time in the input pauses the retry until a person says that it is the same", async (t) => {
  const { holdfast, ada, orderRent, fixAndRetry, outcome } = await setUp(t, payWithTime);
  await orderRent();
  await fixAndRetry();
  await ada.resume();
  await holdfast.advance();
  const [leftover] = (await ada.describe()).leftovers;
  assert.ok(leftover);
  assert.deepEqual([await ada.status(), leftover.input], ["paused", "rent in minute 0"]);
  await assert.rejects(ada.resume("", { sameAs: leftover.number + 7 }), /cannot repeat leftover/);
  await ada.resume("only the time differs", { sameAs: leftover.number });
  assert.deepEqual(await outcome(), { ...ONCE, paid: ["rent in minute 0"] });
});

test("a retry warns if only their order tells inline steps apart", async (t) => {
  const { orderRent, fixAndRetry, outcome } = await setUp(t, async (cx) => {
    for (const bill of ["fee", "rent"]) await cx.run("wire", (attempt) => bank.pay(attempt.idempotencyKey, bill));
    await cx.step(mail);
  });
  await orderRent();
  await fixAndRetry();
  assert.deepEqual(await outcome(), { ...ONCE, paid: ["fee", "rent"], losses: ["KEY_BY_POSITION"] });
});

test("resume refuses a choice that makes no sense", async (t) => {
  const { ada } = await setUp(t, payWithTime);
  await ada.pause();
  await assert.rejects(ada.resume("", { sameAs: 1, asNew: true }), /either sameAs or asNew/);
  await assert.rejects(ada.resume("", { sameAs: 0 }), /number of a leftover/);
  await assert.rejects(ada.resume("", { same_as: 1 } as never), /no option same_as/);
  await assert.rejects(ada.resume("", { asNew: true }), /without a choice/);
});

test("a restart lets the receiver handle a named request that it has refused", async (t) => {
  const rent = workflow("rent", (cx) => cx.request("ledger", withdraw, 60, { keyName: "january" }));
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [rent, ledger] });
  const [till, run] = [holdfast.entity(ledger, "ledger"), await holdfast.start(rent, "rent")];
  await assert.rejects(run.result(), { code: "NO_FUNDS" });
  await till.request(deposit, 100);
  await run.restart({ fromFailure: true });
  await run.result();
  assert.deepEqual(await till.state(), { cents: 40 });
});

test("an unclear step keeps its key if a restart puts another one before it", async (t) => {
  const bills = workflow("bills", async (cx) => {
    try {
      await cx.step(wire, "dinner");
      await cx.step(wire, "tip");
    } catch (error) {
      if (!(error instanceof StepFailed)) throw error;
    }
    await cx.step(wire, "rent");
  });
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [bills], steps });
  [bank.declined, bank.unanswered] = [["dinner"], ["rent"]];
  const run = await holdfast.start(bills, "bills");
  await assert.rejects(run.result(), { code: "GAVE_UP" });
  [bank.declined, bank.unanswered] = [[], []];
  const { leftovers } = await run.previewRestart({ fromFailure: true });
  assert.deepEqual(
    leftovers.map(({ operation, state, inheritance }) => [operation, state, inheritance]),
    [["step wire", "unclear", "same_key"]],
  );
  await run.restart({ fromFailure: true });
  await run.result();
  assert.deepEqual(bank.paid(), ["rent", "dinner", "tip"]);
});

test("the bug of another entity after a payment holds the handler, so that three clicks pay once", async (t) => {
  const { holdfast, ada, till } = await setUp(t, async (cx, books, bill) => {
    if (books.booked.includes(bill)) throw new Fail("ALREADY_PAID");
    await cx.step(wire, bill);
    await cx.request("ledger", deposit, 60);
  });
  await holdfast.deploy("ledger", 2);
  for (const id of [1, 2, 3]) await ada.sendRequest(pay, "rent", { id });
  await holdfast.advance("1d");
  assert.deepEqual([await ada.status(), bank.paid()], ["quarantined", ["rent"]]);
  await holdfast.deploy("ledger", 1);
  await ada.resume();
  await holdfast.advance("1d");
  assert.deepEqual([bank.paid(), (await ada.state()).booked, await till.state()], [["rent"], ["rent"], { cents: 60 }]);
});
