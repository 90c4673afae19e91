// Counts the effects of each recipe of the guides, while each of its steps has its effect and then fails.
// `make test-recipes` also kills the worker at every moment. A comment names the sections that a test stands for.

import assert from "node:assert/strict";
import { mock, test } from "node:test";
import { type AnyStep, type Run, type Step, TryAgain, workflow } from "holdfast";
import { crashEverywhere, type TestCluster, testCluster } from "holdfast/testing";
import { postsDuring } from "../../test/support/chat.ts";
import * as tutorial from "../order.ts";
import * as approval from "./approval.ts";
import * as code from "./code.ts";
import * as deploy from "./deploy.ts";
import * as effects from "./effects.ts";
import * as entities from "./entities.ts";
import * as limits from "./limits.ts";
import * as longRuns from "./long-runs.ts";
import * as overlaps from "./overlaps.ts";
import * as parallel from "./parallel.ts";
import * as requests from "./requests.ts";
import * as schedules from "./schedules.ts";
import * as streams from "./streams.ts";
import * as trouble from "./trouble.ts";
import * as waits from "./waits.ts";

const RECOVERY = "90s"; // long enough for a retry and for a new worker
const PATIENT = { timeout: Infinity };

function recipe(claim: string, guide: Record<string, unknown>, scenario: (holdfast: TestCluster) => Promise<void>) {
  const steps = Object.values(guide).filter((value): value is AnyStep => (value as AnyStep).kind === "step");

  async function play(holdfast: TestCluster, failing: AnyStep[]): Promise<void> {
    mock.reset();
    await holdfast.serve({ workflows: guide, steps });
    for (const step of failing) await holdfast.failAfter(step);
    await scenario(holdfast);
  }

  test(claim, async (t) => {
    await play(await testCluster(t), steps);
    if (process.env.CRASH_EVERYWHERE) await crashEverywhere((holdfast) => play(holdfast, []));
  });
}

/** Lets a step whose code a guide leaves to the reader call a service that honours keys. Returns its effects. */
function standIn<In, Out>(holdfast: TestCluster, step: Step<In, Out>, output: NoInfer<Out>): () => In[] {
  const byKey = new Map<string, In>();
  holdfast.mock(step, (input, { idempotencyKey }) => {
    assert.deepEqual(byKey.get(idempotencyKey) ?? input, input, "a key was used for two effects");
    byKey.set(idempotencyKey, input);
    return output;
  });
  return () => [...byKey.values()].sort();
}

async function resultOf<Out>(starting: Promise<Run<Out>>): Promise<Out> {
  return await (await starting).result();
}

async function cancel(run: Run): Promise<void> {
  await run.cancel();
  await assert.rejects(run.result(), { code: "CANCELLED" });
}

// tutorial.md: Write the workflow
// tutorial.md: Write the steps
recipe("an approved order is charged once, and an unanswered one is refunded", tutorial, async (holdfast) => {
  tutorial.bank.charges.clear();
  tutorial.reserved.clear();
  const mails = standIn(holdfast, tutorial.notify, undefined);
  const run = await holdfast.start(tutorial.processOrder, "order-1", "1");
  await run.signal(tutorial.approval, { by: "ada", approved: true });
  const receipt = await run.result();
  await assert.rejects(resultOf(holdfast.start(tutorial.processOrder, "order-2", "2")), { code: "APPROVAL_TIMEOUT" });
  assert.deepEqual([...tutorial.bank.charges.values()], [receipt]);
  assert.deepEqual([...tutorial.reserved.values()], [3]);
  assert.deepEqual(mails(), ["customer@example.com", "warehouse@example.com"]);
});

// code.md: Declare a workflow and a step
// retries.md: Set retries and timeouts
// retries.md: Handle errors
recipe("each checkout pays once", code, async (holdfast) => {
  code.payments.clear();
  for (const workflow of [code.quickCheckout, code.checkout, code.pay]) {
    await resultOf(holdfast.start(workflow, workflow.name, { customer: "ada", cents: 42 }));
  }
  assert.equal(code.payments.size, 3);
});

// deploy.md: Changes without a new version
recipe("a patched workflow mails each reader once", deploy, async (holdfast) => {
  const mails = standIn(holdfast, deploy.mail, undefined);
  await resultOf(holdfast.start(deploy.news, "news-1", ["ada", "bob"]));
  assert.deepEqual(mails(), ["ada", "bob"]);
});

// effects.md: Undo completed steps
recipe("only the charge of a shipped order remains", effects, async (holdfast) => {
  effects.bank.reset();
  await resultOf(holdfast.start(effects.checkout, "order-1", { address: "Bonn", cents: 1 }));
  const unshipped = await holdfast.start(effects.checkout, "order-2", { address: "", cents: 2 });
  await assert.rejects(unshipped.result(), { code: "NO_ADDRESS" });
  assert.deepEqual([...effects.bank.effects.values()], ["receipt for 1 cents"]);
});

// effects.md: Act on a cancellation
recipe("a cancelled preorder sends one apology", effects, async (holdfast) => {
  effects.mailer.reset();
  const run = await holdfast.start(effects.preorder, "preorder-1", "Ada");
  await holdfast.advance(RECOVERY);
  await cancel(run);
  assert.deepEqual([...effects.mailer.effects.values()], ["Dear Ada, your order is cancelled."]);
});

// effects.md: Undo steps while the run continues
recipe("a trip keeps the bookings of one plan", effects, async (holdfast) => {
  effects.bookings.clear();
  const soldOut = ["flight", "full hotel"];
  await resultOf(holdfast.start(effects.trip, "trip-1", [soldOut, ["train", "hostel"]]));
  assert.deepEqual([...effects.bookings.values()].sort(), ["hostel", "train"]);
});

// effects.md: Idempotency keys
recipe("each unit is reserved once", effects, async (holdfast) => {
  effects.warehouse.reset();
  await resultOf(holdfast.start(effects.restock, "restock-1", 3));
  assert.equal(effects.warehouse.effects.size, 3);
});

// effects.md: Probes
recipe("a service that can only look up sends one invoice", effects, async (holdfast) => {
  effects.billing.references = [];
  assert.equal(await resultOf(holdfast.start(effects.bill, "bill-1", 42)), "invoice-1");
  assert.equal(effects.billing.references.length, 1);
});

// effects.md: At most once
recipe("a bank without keys gets one transfer", effects, async (holdfast) => {
  const transfers: number[] = [];
  holdfast.mock(effects.transfer, (cents) => `transfer ${transfers.push(cents)}`);
  const run = await holdfast.start(effects.payout, "payout-1", 42);
  await holdfast.advance(RECOVERY);
  if ((await run.status()) === "paused") {
    await (transfers.length > 0 ? run.completeStep(effects.transfer, "transfer 1") : run.resume());
  }
  assert.equal(await run.result(), "transfer 1");
  assert.deepEqual(transfers, [42]);
});

const { accountV2: _, ...accounts } = entities;
const { deposit, pay, subscribe } = entities.account.handlers;

// entities.md: Write an entity
recipe("a bill is paid once, and one that fails halfway is recalled", accounts, async (holdfast) => {
  entities.paid.clear();
  const ada = holdfast.entity(entities.account, "account-ada");
  await ada.request(deposit, 100, PATIENT);
  await ada.request(pay, { id: "1", payee: "gym", cents: 30 }, PATIENT);
  await assert.rejects(ada.request(pay, { id: "2", payee: "", cents: 20 }, PATIENT), { code: "NO_PAYEE" });
  assert.deepEqual([(await ada.state()).cents, ...entities.paid.values()], [70, 30]);
});

// entities.md: Send without waiting, and end an entity
// entities.md: Send a request from a workflow
recipe("a fee and a transfer are booked once", accounts, async (holdfast) => {
  entities.paid.clear();
  const ada = holdfast.entity(entities.account, "account-ada");
  await ada.request(deposit, 100, PATIENT);
  await ada.request(subscribe, undefined, PATIENT);
  await holdfast.advance("45d");
  const toBob = { source: "account-ada", target: "account-bob", cents: 10 };
  await resultOf(holdfast.start(entities.transfer, "transfer-1", toBob));
  assert.deepEqual([(await ada.state()).cents, await entities.balanceOf(holdfast, "bob")], [90, 10]);
  assert.deepEqual([...entities.paid.values()], [5]);
});

// limits.md: Call an API with a rate limit
// limits.md: Handle the status 429
// limits.md: A limit for each account
// order.md: Fair shares between tenants
recipe("steps with limits have their effects once", limits, async (holdfast) => {
  limits.crm.refusals = 1;
  const bills = standIn(holdfast, limits.billAccount, undefined);
  const mails = standIn(holdfast, limits.sendMail, undefined);
  const people = ["ada", "bob"];
  assert.equal(await resultOf(holdfast.start(limits.syncCustomers, "sync-1", ["ada"])), 1);
  await resultOf(holdfast.start(limits.billAccounts, "bill-1", people));
  await resultOf(limits.startCampaign(holdfast, "campaign-1", "acme", people));
  assert.deepEqual([bills(), mails()], [people, people]);
});

// order.md: Runs that must not overlap
recipe("each deposit with a serial key counts once", limits, async (holdfast) => {
  const before = limits.balance;
  await limits.acceptDeposit(holdfast, "deposit-1", "account-7", 500);
  await limits.acceptDeposit(holdfast, "deposit-2", "account-7", 250);
  await holdfast.run("deposit-2").result();
  assert.equal(limits.balance - before, 750);
});

// overlaps.md: Collect items
recipe("each collected row is exported once", overlaps, async (holdfast) => {
  overlaps.warehouse.lists.clear();
  for (const events of [
    [1, 2, 1],
    [2, 3],
  ]) {
    for (const cents of events) await overlaps.onRow(holdfast, "sales", `row-${cents}`, { customer: "ada", cents });
    await holdfast.advance(RECOVERY);
  }
  const lists = [...overlaps.warehouse.lists.values()].map((rows) => rows.map(({ cents }) => cents));
  assert.deepEqual(lists, [[1, 2], [3]]);
});

recipe("only the newer of two deploys remains", overlaps, async (holdfast) => {
  const live = new Set<string>();
  holdfast.mock(overlaps.rollOut, (commit) => void live.add(commit));
  holdfast.mock(overlaps.rollBack, ({ input: commit }) => void live.delete(commit));
  await overlaps.onPush(holdfast, "api", "1", "a1");
  await holdfast.advance(RECOVERY);
  await resultOf(overlaps.onPush(holdfast, "api", "2", "b2"));
  assert.deepEqual([...live], ["b2"]);
});

const stuck = workflow("stuck", (cx) => cx.sleep("1d"));

// trouble.md: Post a message
recipe("two runs lead to one message, which a fault repeats once", { ...trouble, stuck }, async (holdfast) => {
  await holdfast.onTrouble(trouble.reportTrouble);
  for (const id of ["stuck-1", "stuck-2"]) await holdfast.start(stuck, id, undefined, { timeout: RECOVERY });
  const posts = await postsDuring(() => holdfast.advance("1h"));
  assert.match(posts[0] ?? "", /^- 2 timed_out/m);
  assert.equal(new Set(posts).size, 1);
  assert.ok(posts.length <= 2, `${posts.length} posts`); // a chat has no idempotency keys
});

// long-runs.md: Run loops for years
recipe("each digest is sent once across a fold", longRuns, async (holdfast) => {
  const digests = standIn(holdfast, longRuns.sendDigest, undefined);
  await resultOf(holdfast.start(longRuns.digest, "digest-1", { count: 4, pause: "1d" }));
  assert.deepEqual(digests(), [0, 1, 2, 3]);
});

// effects.md: Keys that survive a restore
// parallel.md: Run several operations at once
recipe("each page is uploaded once", parallel, async (holdfast) => {
  const uploads = standIn(holdfast, parallel.upload, "uploaded");
  await resultOf(holdfast.start(parallel.publish, "site-1", ["a", "b"]));
  assert.deepEqual(uploads(), ["<h1>a</h1>", "<h1>b</h1>"]);
});

// parallel.md: Get all results
recipe("each reader gets one newsletter", parallel, async (holdfast) => {
  const mails = standIn(holdfast, parallel.mail, undefined);
  assert.deepEqual(await resultOf(holdfast.start(parallel.newsletter, "news-1", ["ada", "bob"])), []);
  assert.deepEqual(mails(), ["ada", "bob"]);
});

// parallel.md: Process many items
recipe("each photo is resized once", parallel, async (holdfast) => {
  const photos = standIn(holdfast, parallel.resize, 1000);
  assert.equal((await resultOf(holdfast.start(parallel.gallery, "gallery-1", ["a", "b"]))).size, 2000);
  assert.deepEqual(photos(), ["a", "b"]);
});

// child-runs.md: Start a child
recipe("each child run ships one parcel", parallel, async (holdfast) => {
  const parcels = standIn(holdfast, parallel.handOver, "parcel");
  await resultOf(holdfast.start(parallel.order, "order-1", ["Bonn", "Kiel"]));
  assert.deepEqual(parcels(), ["Bonn", "Kiel"]);
});

// requests.md: Receive requests
// requests.md: Send a request from a workflow
recipe("a cart gets one gift, and is charged once", requests, async (holdfast) => {
  const charges = standIn(holdfast, requests.charge, { cents: 0 });
  await resultOf(holdfast.start(requests.birthday, "birthday-1", "ada"));
  for (let round = 0; round < 2; round++) {
    await holdfast.run("cart-ada").request(requests.checkout, undefined, { id: "order-1", ...PATIENT });
  }
  assert.deepEqual(charges(), [[{ name: "gift", cents: 0 }]]);
});

// schedules.md: Give a run its time
recipe("the invoices of a month are sent once", schedules, async (holdfast) => {
  const months = standIn(holdfast, schedules.sendInvoices, "sent");
  await resultOf(holdfast.start(schedules.invoices, "monthly/2026-12-01T00:00:00+01:00"));
  assert.deepEqual(months(), ["2026-12"]);
});

// streams.md: Emit pieces
// streams.md: Positions
recipe("a reader never shows a word twice", streams, async (holdfast) => {
  const run = await holdfast.start(streams.answer, "answer-1", "hi");
  await holdfast.entity(streams.chat, "chat-7").request(streams.chat.handlers.ask, "hi", { id: "1", ...PATIENT });
  const whole = await run.result();
  const show = (text: string) => assert.ok(whole.startsWith(text), text);
  await streams.showAnswer(run, show);
  for await (const text of streams.askChat(holdfast, "hi", "1")) show(text);
  const stages = [];
  for await (const batch of run.read(streams.stages)) stages.push(...batch.pieces);
  assert.deepEqual(stages, ["thinking", "done"]);
});

// waits.md: Ask a person for approval
recipe("only the goods of an approved order stay reserved", approval, async (holdfast) => {
  const reserved = new Set<string>();
  holdfast.mock(approval.reserve, (id) => void reserved.add(id));
  holdfast.mock(approval.release, ({ input: id }) => void reserved.delete(id));
  const run = await holdfast.start(approval.order, "order-1", "1");
  const body = JSON.stringify({ approved: true, by: "ada" });
  await approval.answerOrder(holdfast, "1", new Request("http://127.0.0.1/", { method: "POST", body }));
  await run.result();
  await assert.rejects(resultOf(holdfast.start(approval.order, "order-2", "2")), { code: "APPROVAL_TIMEOUT" });
  assert.deepEqual([...reserved], ["1"]);
});

// waits.md: Links in mails
recipe("a customer gets one link, and it works", waits, async (holdfast) => {
  const mails = standIn(holdfast, waits.mail, undefined);
  const run = await holdfast.start(waits.offer, "offer-1", "ada");
  await holdfast.advance(RECOVERY);
  await waits.onAccept(holdfast, mails()[0]?.link.split("/").at(-1) ?? "");
  assert.deepEqual([await run.result(), mails().length], [true, 1]);
});

// external-jobs.md: Let it report back
recipe("the farm gets one token, and it works", waits, async (holdfast) => {
  const tokens = standIn(holdfast, waits.submit, undefined);
  const run = await holdfast.start(waits.video, "video-1");
  await holdfast.advance(RECOVERY);
  await holdfast.resolve(tokens()[0] ?? "", "film.mp4");
  assert.deepEqual([await run.result(), tokens().length], ["film.mp4", 1]);
});

function farmThatLosesAResponse(): typeof waits.farm {
  const { farm } = waits;
  Object.assign(farm, { jobs: [], keys: new Map(), cancelled: [], finished: [] });
  const start = farm.start.bind(farm);
  mock.method(farm, "start").mock.mockImplementationOnce(async (scene, options) => {
    await start(scene, options);
    throw new TryAgain("the response was lost", { after: "3m" });
  });
  return farm;
}

// external-jobs.md: Continue work that runs elsewhere
recipe("a film starts one job", waits, async (holdfast) => {
  const farm = farmThatLosesAResponse();
  const run = await holdfast.start(waits.film, "film-1", "sunrise");
  await holdfast.advance("270s");
  assert.deepEqual(farm.jobs, ["sunrise"]);
  farm.finished.push("job-1");
  assert.equal(await run.result(), "job-1.mp4");
});

// external-jobs.md: Cancel the work
recipe("a job is cancelled even if its ID was not saved", waits, async (holdfast) => {
  const farm = farmThatLosesAResponse();
  const run = await holdfast.start(waits.film, "film-1", "sunrise");
  await holdfast.advance(RECOVERY);
  await cancel(run);
  assert.deepEqual([farm.jobs, new Set(farm.cancelled)], [["sunrise"], new Set(["job-1"])]);
});
