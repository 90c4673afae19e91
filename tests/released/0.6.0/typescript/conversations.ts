// A loop, an entity, a list, and runs of the example agent, which the release begins and a later one continues.

import assert from "node:assert/strict";
import { mock } from "node:test";
import { entity, Fail, NotYet, type Run, request, type Stream, step, stream, workflow } from "holdfast";
import { ask, historyOf } from "holdfast/ai";
import { z } from "zod";
import { support, tokens } from "../agent.ts";
import { model } from "../fake-model.ts";
import { shop } from "../fake-shop.ts";
import { client, isBeginning, PATIENTLY, play, until, untilPolling, YEARS } from "./phase.ts";

const Cents = z.bigint();
const pay = request("pay", { input: Cents, reply: Cents });
const close = request("close");
const receipts = stream<string>("receipts");
const totals = stream("totals", Cents);
const { timeout } = PATIENTLY;

const book = step("book", { input: Cents, output: Cents }, async (cents, attempt) => {
  await attempt.emit(receipts, `booking ${cents}`);
  if (cents === 13n && isBeginning) throw new NotYet(YEARS);
  return cents;
});

const till = workflow("till-in-typescript", { output: Cents }, async (cx): Promise<bigint> => {
  let total = cx.folded(Cents) ?? 0n;
  for (let count = 0; count < 3; count++) {
    const received = await cx.receive([pay, close]);
    if (!received.is(pay)) {
      received.reply();
      return total;
    }
    if (received.input < 0n) {
      received.refuse("NEGATIVE", "the till pays nothing out");
    } else {
      total += await cx.step(book, received.input);
      cx.emit(totals, received.reply(total));
    }
  }
  return await cx.fold(total, Cents);
});

/** Keeps a text of `begin` for `finish`. */
const note = workflow("note-in-typescript", async (_, text: string) => text);

async function keep(id: string, text: string | undefined): Promise<void> {
  assert.ok(text);
  await (await client.start(note, id, text)).result(PATIENTLY);
}

async function piecesOf<T>(run: Run, name: Stream<T>, after?: string): Promise<T[]> {
  return (await Array.fromAsync(run.read(name, { after, follow: false }))).flatMap((batch) => batch.pieces);
}

/** The till folds after the third payment, and is still busy with the fifth. */
async function beginTill(): Promise<void> {
  const run = client.entity(till, "till-in-typescript");
  for (const [index, cents] of [1n, -1n, 2n, 3n, 13n, 100n, 4n, 5n].entries()) {
    await run.sendRequest(pay, cents, { id: `p${index + 1}` });
  }
  await untilPolling(run);
  assert.ok(await run.sentRequest("p6").withdraw());
  const batches = await Array.fromAsync(run.read(totals, { follow: false }));
  await keep("position-in-typescript", batches.at(-1)?.position);
}

async function finishTill(): Promise<void> {
  const run = client.entity(till, "till-in-typescript");
  const replyTo = (id: string) => run.sentRequest(pay, id).result({ timeout });
  assert.equal(await run.request(pay, 1n, { id: "p1", timeout }), 1n); // a repeat
  await run.retry();
  const sums = [1n, 3n, 6n, 19n, 23n, 28n];
  assert.deepEqual(await Promise.all(["p1", "p3", "p4", "p5", "p7", "p8"].map(replyTo)), sums);
  await assert.rejects(replyTo("p2"), { name: "RequestRefused", code: "NEGATIVE" });
  await assert.rejects(replyTo("p6"), { name: "RequestWithdrawn" });
  await run.request(close, undefined, { timeout });
  assert.equal(await run.result(PATIENTLY), 28n);
  const position = await client.run(note, "position-in-typescript").result(PATIENTLY);
  assert.deepEqual(await piecesOf(run, totals), sums);
  assert.deepEqual(await piecesOf(run, totals, position), sums.slice(3));
  const booked = [1, 2, 3, 13, 13, 4, 5].map((cents) => `booking ${cents}`);
  assert.deepEqual(await piecesOf(run, receipts), booked);
}

const wire = step("wire", (_: null, attempt) => attempt.idempotencyKey);

const purse = entity("purse-in-typescript", {
  schema: z.object({ total: Cents }),
  state: () => ({ total: 0n }),
  handlers: {
    async add(cx, state, cents: number) {
      if (cents < 0) throw new Fail("NEGATIVE", "the purse pays nothing out", { details: { least: 0 } });
      state.total += await cx.step(book, BigInt(cents));
      return Number(state.total);
    },
  },
});

const spending = workflow("spending-in-typescript", async (cx) => {
  const key = await cx.step(wire, null, { keyName: 7 });
  cx.send(purse.name, purse.handlers.add, 2);
  const total = await cx.request(purse.name, purse.handlers.add, 4);
  return { total, isSameKey: key === (await cx.step(wire, null, { keyName: 7 })) };
});

const sum = workflow("sum-in-typescript", { input: z.array(Cents), output: Cents }, async (_, amounts) =>
  amounts.reduce((total, cents) => total + cents),
);

const collect = (cents: bigint) =>
  client.collect(sum, `${sum.name}~${cents}`, cents, { serialKey: sum.name, maxItems: 2, maxWait: "1h" });

/** The purse is busy with its third request, and two requests of a workflow wait. A list lacks its second item. */
async function beginPurse(): Promise<void> {
  const run = client.entity(purse, purse.name);
  for (const [index, cents] of [1, -1, 13].entries()) {
    await run.sendRequest(purse.handlers.add, cents, { id: `p${index + 1}` });
  }
  await untilPolling(run);
  const sender = await client.start(spending, spending.name);
  await until(async () => JSON.stringify(await sender.describe()).includes(purse.name));
  await collect(1n);
}

async function finishPurse(): Promise<void> {
  const run = client.entity(purse, purse.name);
  assert.deepEqual(await run.state(), { total: 1n });
  await assert.rejects(run.sentRequest("p2").result({ timeout }), { code: "NEGATIVE", details: { least: 0 } });
  await run.retry();
  assert.deepEqual(await client.run(spending, spending.name).result(PATIENTLY), { total: 20, isSameKey: true });
  await collect(1n); // a repeat
  assert.equal(await (await collect(2n)).result(PATIENTLY), 3n);
}

const [find, refund] = [mock.method(shop, "find"), mock.method(shop, "refund")];
const keysOfModel = () => model.doStreamCalls.map(({ headers }) => headers?.["Idempotency-Key"]);
const approvalOf = (run: Run) => until(async () => (await client.waits(run.id))[0]?.token);

/** Both have recorded calls of the model and of tools. One waits for an approval, and the other one is in mid-answer. */
async function beginAgents(): Promise<void> {
  process.env.WORD_DELAY_MS = "3600000";
  await approvalOf(await client.start(support, "support-asks", "Refund order 7"));
  const speaks = await client.start(support, "support-speaks", "Refund order 8");
  await client.approve(await approvalOf(speaks));
  await until(async () => (await piecesOf(speaks, tokens)).length > 0);
  await keep("key-in-typescript", keysOfModel().at(-1));
}

async function finishAgents(): Promise<void> {
  const [asks, speaks] = [client.run(support, "support-asks"), client.run(support, "support-speaks")];
  assert.equal(await speaks.result(PATIENTLY), "Order 8 is refunded.");
  assert.deepEqual(await piecesOf(speaks, tokens), ["Order ", "Order ", "8 ", "is ", "refunded."]);
  assert.equal((await Array.fromAsync(speaks.read(tokens)))[1]?.isRetry, true);
  assert.deepEqual(keysOfModel(), [await client.run(note, "key-in-typescript").result(PATIENTLY)]);
  await client.approve(await approvalOf(asks));
  assert.equal(await asks.result(PATIENTLY), "Order 7 is refunded.");
  assert.deepEqual([keysOfModel().length, find.mock.callCount(), refund.mock.callCount()], [2, 0, 1]);
}

// The chat of the example has the same name as that in Python.
const chat = entity("chat-in-typescript", {
  state: () => ({ history: historyOf() }),
  handlers: {
    async ask(cx, state, question: string) {
      return await ask(cx, { name: "chat", model, tools: {}, tokens }, state.history, { question });
    },
  },
});

async function beginChat(): Promise<void> {
  await client.entity(chat, "chat-in-typescript").request(chat.handlers.ask, "Hello", { timeout });
}

async function finishChat(): Promise<void> {
  await client.entity(chat, "chat-in-typescript").request(chat.handlers.ask, "Thanks", { timeout });
  assert.match(JSON.stringify(model.doStreamCalls.at(-1)?.prompt), /Hello.*Ask me about an order.*Thanks/);
}

process.env.WORD_DELAY_MS = "0";
await play(
  { queue: "typescript-conversations", workflows: [till, note, purse, spending, sum, support, chat], steps: [book, wire] },
  { begin: [beginTill, beginPurse, beginChat, beginAgents], finish: [finishTill, finishPurse, finishAgents, finishChat] },
);
