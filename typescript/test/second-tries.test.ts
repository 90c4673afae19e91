// The retry of a dead letter, a restart and the next attempt of a child inherit what the first try has left.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { beforeEach, type TestContext, test } from "node:test";
import {
  ChildFailed,
  type Codec,
  type Duration,
  entity,
  Fail,
  type HandlerCode,
  hasEnded,
  type Run,
  request,
  StepFailed,
  setLogger,
  step,
  undo,
  workflow,
} from "holdfast";
import { testCluster } from "holdfast/testing";
import { TestNode, until } from "./support/cluster.ts";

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
const refund = undo("refund", wire, ({ key }) => bank.payments.delete(key));
const mail = step("mail", () => {
  if (bank.isMailDown) throw new Fail("NO_MAIL");
});
const payment = workflow("payment", (cx, bill: string) => cx.step(wire, bill));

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
const workflows = [payment, standingOrder, ledger, brokenLedger];
const steps = [wire, transfer, refund, mail];

/** Its handler `pay` runs this code, and then books the bill. */
function accountWith(code: Code, idleTimeout?: Duration) {
  return entity("account", {
    idleTimeout,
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

async function setUp(t: TestContext, code: Code, idleTimeout?: Duration) {
  const holdfast = await testCluster(t);
  const account = accountWith(code, idleTimeout);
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

test("a bill is paid if the fee before it is not due any more", async (t) => {
  const { ada, orderRent, fixAndRetry, outcome } = await setUp(t, payFeeAndBill);
  await ada.request(setFee, true);
  bank.declined = ["rent"];
  await orderRent();
  bank.declined = [];
  await ada.request(setFee, false);
  await fixAndRetry();
  assert.deepEqual(await outcome(), { ...ONCE, paid: ["fee", "rent"], losses: ["NOT_UNDONE"] });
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

test("under a codec, a retry shows both inputs and finds a bill at another position", async (t) => {
  const invert = (bytes: Uint8Array) => bytes.map((byte) => 255 - byte);
  const codec: Codec = { encode: invert, decode: invert };
  const node = await TestNode.start(t);
  const [client, account] = [node.connect({ codec }), accountWith(payFeeAndBill)];
  await node.serve({ workflows: [account, standingOrder], steps, client });
  const ada = client.entity(account, "ada");
  await ada.request(setFee, false);
  await client.start(standingOrder, "order");
  const letter = await until(async () => (await ada.deadLetters())[0]);
  assert.ok(letter.leftovers.some(({ input }) => input === "rent"));
  await ada.request(setFee, true);
  bank.isMailDown = false;
  await ada.retryDeadLetters(letter.id);
  const unmatched = await until(async () => (await ada.describe()).unmatched);
  assert.deepEqual([unmatched.input, ...(await ada.describe()).leftovers.map(({ input }) => input)], ["fee", "rent"]);
  await ada.resume("", { asNew: true });
  await until(async () => (await ada.state()).booked.length > 0);
  assert.deepEqual(bank.paid(), ["rent", "fee"]);
});

for (const call of ["child", "detach"] as const) {
  for (const isIdle of [false, true]) {
    test(`a retry books what cx.${call} has paid${isIdle ? ", also after the idle end" : ""}`, async (t) => {
      const code: Code = async (cx, _books, bill) => {
        await (call === "child" ? cx.child(payment, bill) : cx.detach(payment, bill));
        await cx.step(mail);
      };
      const { holdfast, ada, orderRent, fixAndRetry, outcome } = await setUp(t, code, "1d");
      await orderRent();
      if (isIdle) await holdfast.advance("2d");
      assert.equal(hasEnded(await ada.status()), isIdle);
      await fixAndRetry();
      // The refusal of the first try has reported that the detached run goes on.
      assert.deepEqual(await outcome(), { ...ONCE, losses: call === "detach" ? ["NOT_UNDONE"] : [] });
    });
  }
}

for (const [code, version] of Object.entries({ NO_FUNDS: 1, HANDLER_BUG: 2 })) {
  test(`a retry lets the receiver handle the request that it has refused with ${code}`, async (t) => {
    const { holdfast, ada, till, orderRent, fixAndRetry, outcome } = await setUp(t, (cx) =>
      cx.request("ledger", withdraw, 60),
    );
    await holdfast.deploy("ledger", version);
    await orderRent();
    assert.equal((await ada.deadLetters())[0]?.code, code);
    await holdfast.deploy("ledger", 1);
    await till.request(deposit, 100);
    await fixAndRetry();
    assert.deepEqual([await till.state(), await outcome()], [{ cents: 40 }, { ...ONCE, paid: [] }]);
  });
}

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

test("a restart lets a receiver that has given up continue with its key", async (t) => {
  const rent = workflow("rent", (cx) => cx.request("ada", pay, "rent"));
  const { holdfast, ada } = await setUp(t, (cx, _books, bill) => cx.step(wire, bill));
  await holdfast.serve({ queue: "rents", workflows: [rent] });
  bank.unanswered = ["rent"];
  const run = await holdfast.start(rent, "rent");
  await assert.rejects(run.result(), { code: "GAVE_UP" });
  bank.unanswered = [];
  await run.restart({ fromFailure: true });
  await run.result();
  assert.deepEqual([bank.paid(), (await ada.state()).booked], [["rent"], ["rent"]]);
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

for (const [what, keyName, times, losses] of [
  ["pays once under a key name", "rent", 1, []],
  ["has new keys and a warning without a key name", undefined, 3, ["STARTED_AGAIN"]],
] as const) {
  test(`a retried child ${what}`, async (t) => {
    const charge = workflow("charge", async (cx) => {
      await cx.step(wire, "rent", { keyName });
      await cx.step(mail);
    });
    const order = workflow("order", async (cx) => {
      try {
        await cx.child(charge, undefined, { retry: { maxAttempts: 3, onGiveUp: "fail" } });
      } catch (error) {
        if (!(error instanceof ChildFailed)) throw error;
      }
    });
    const holdfast = await testCluster(t);
    await holdfast.serve({ workflows: [order, charge], steps });
    await holdfast.execute(order, "order");
    assert.deepEqual([bank.paid().length, await lossesOf(holdfast.run("order"))], [times, losses]);
  });
}

for (const [what, id] of Object.entries({ "another workflow": "ledger", "another input": "taken" })) {
  test(`a start whose ID has ${what} stays a dead letter with its input`, async (t) => {
    const later = workflow("later", (cx, _bill: string) => cx.sleep("1d"));
    const { holdfast, ada, till, fixAndRetry } = await setUp(t, (cx, _books, bill) => cx.start(later, id, bill));
    await holdfast.serve({ queue: "later", workflows: [later] });
    await till.request(deposit, 1);
    await holdfast.start(later, "taken", "gas");
    await ada.request(pay, "rent");
    await holdfast.advance("1s");
    const letters = async () => (await ada.deadLetters()).map(({ targetRunId, input }) => [targetRunId, input]);
    assert.deepEqual(await letters(), [[id, "rent"]]);
    await fixAndRetry();
    assert.deepEqual(await letters(), [[id, "rent"]]);
  });
}

for (const call of ["start", "send"]) {
  for (const [what, id, booked, letters] of [
    ["with @ is delivered", "bob@example.com", ["rent"], []],
    ["with ~ is kept for a retry", "bob~1", ["rent"], [["bob~1", "REFUSED"]]],
    ["of another workflow is kept for a retry", "ada", ["rent"], [["ada", "REFUSED"]]],
    ["that is empty is refused before the commit", "", [], [[null, "HANDLER_BUG"]]],
  ] as const) {
    test(`a ${call} with an ID ${what}`, async (t) => {
      const { ada, orderRent } = await setUp(t, (cx, _books, bill) =>
        call === "start" ? cx.start(payment, id, bill) : cx.send(id, deposit, 60),
      );
      await orderRent();
      const kept = (await ada.deadLetters()).map(({ targetRunId, code }) => [targetRunId, code]);
      assert.deepEqual([(await ada.state()).booked, kept], [booked, letters]);
    });
  }
}

test("a send that no run takes is delivered by a retry", async (t) => {
  const { holdfast, ada, till, fixAndRetry, outcome } = await setUp(t, (cx) =>
    cx.send("ledger", request<number, void>("deposit"), 60),
  );
  await ada.request(pay, "rent");
  await holdfast.advance("2m");
  const [letter] = await ada.deadLetters();
  assert.deepEqual([letter?.targetRunId, letter?.input], ["ledger", 60]);
  await till.request(deposit, 1);
  await fixAndRetry();
  assert.deepEqual([await till.state(), await outcome()], [{ cents: 61 }, { ...ONCE, paid: [] }]);
});

for (const [what, callsUndoTo, paid, losses] of [
  ["is reported, and not refunded", false, ["rent"], ["NOT_UNDONE"]],
  ["is taken back by cx.undoTo", true, [], []],
] as const) {
  test(`a caught failure of a step that may have paid ${what}`, async (t) => {
    const order = workflow("order", async (cx) => {
      const start = await cx.mark();
      try {
        await cx.step(wire, "rent", { undo: refund });
      } catch (error) {
        if (!(error instanceof StepFailed)) throw error;
        if (callsUndoTo) await cx.undoTo(start);
      }
    });
    const holdfast = await testCluster(t);
    await holdfast.serve({ workflows: [order], steps });
    bank.unanswered = ["rent"];
    await holdfast.execute(order, "order");
    const run = holdfast.run("order");
    assert.deepEqual([bank.paid(), await lossesOf(run)], [paid, losses]);
    for (const { message } of (await run.describe()).losses) assert.match(message, /cx\.undo_?to/i);
  });
}

test("the dead letter of a client shows the refusal of its retry", async (t) => {
  const { holdfast, till } = await setUp(t, payFeeAndBill);
  await holdfast.deploy("ledger", 2);
  await assert.rejects(till.request(withdraw, 60, { id: "rent" }), { code: "HANDLER_BUG" });
  await holdfast.deploy("ledger", 1);
  await till.retryDeadLetters("rent");
  await holdfast.advance();
  const letters = (await till.deadLetters()).map(({ id, code, mistake }) => [id, code, mistake]);
  assert.deepEqual(letters, [["rent", "NO_FUNDS", false]]);
});
