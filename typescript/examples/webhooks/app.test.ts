// Tests of the web service, with requests that the libraries of GitHub and Stripe have signed.

import assert from "node:assert/strict";
import { createServer } from "node:http";
import { type TestContext, test } from "node:test";
import { sign } from "@octokit/webhooks-methods";
import type { Client } from "holdfast";
import Stripe from "stripe";
import { createApp } from "./app.ts";
import { clientWithoutCluster, listen, runIds, serveWorkflows } from "./test-support.ts";
import { handled, purchase } from "./workflows.ts";

const SECRETS = { github: "secret-of-github", stripe: "secret-of-stripe" };

async function serveApp(t: TestContext, client: Client) {
  const address = await listen(t, createServer(createApp(client, SECRETS).set("env", "test")));

  async function post(path: string, body: string, more = {}): Promise<number> {
    const headers = { "content-type": "application/json", connection: "close", ...more };
    return (await fetch(`http://${address}${path}`, { method: "POST", body, headers })).status;
  }

  async function push(changes = {}, { secret = SECRETS.github, event = "push" } = {}): Promise<number> {
    const body = JSON.stringify({ ref: "refs/heads/größe", after: "c0ffee", ...changes }, null, 2);
    const headers = { "x-hub-signature-256": await sign(secret, body), "x-github-event": event };
    return await post("/github", body, { ...headers, "x-github-delivery": "d1" });
  }

  async function pay(changes = {}, signing: { secret?: string; timestamp?: number } = {}): Promise<number> {
    const data = { object: { id: "pi_1", object: "payment_intent", metadata: { order: "7" } } };
    const event = { id: "evt_1", object: "event", type: "payment_intent.succeeded", data, ...changes };
    const payload = JSON.stringify(event, null, 2);
    const signature = Stripe.webhooks.generateTestHeaderString({ payload, secret: SECRETS.stripe, ...signing });
    return await post("/stripe", payload, { "stripe-signature": signature });
  }

  return { post, push, pay };
}

test("a wrong, old or missing signature starts nothing", async (t) => {
  const holdfast = await serveWorkflows(t);
  const { post, push, pay } = await serveApp(t, holdfast);
  assert.equal(await push({}, { secret: "another" }), 400);
  assert.equal(await pay({}, { secret: "another" }), 400);
  assert.equal(await pay({}, { timestamp: 1 }), 400);
  assert.deepEqual([await post("/github", "{}"), await post("/stripe", "{}")], [400, 400]);
  assert.deepEqual(await runIds(holdfast), []);
});

test("other events are acknowledged, and start nothing", async (t) => {
  const holdfast = await serveWorkflows(t);
  const { push, pay } = await serveApp(t, holdfast);
  assert.equal(await push({}, { event: "ping" }), 204);
  assert.equal(await pay({ type: "payment_intent.created" }), 204);
  assert.equal(await pay({ data: { object: { id: "pi_2", metadata: {} } } }), 204);
  assert.deepEqual(await runIds(holdfast), []);
});

test("a push that is repeated with another body starts one run", async (t) => {
  const holdfast = await serveWorkflows(t);
  const { push } = await serveApp(t, holdfast);
  assert.deepEqual([await push(), await push({ forced: false }), await push({ after: "decade" })], [204, 204, 204]);
  assert.equal(await holdfast.run("github-d1").result(), "built c0ffee");
  assert.deepEqual(await runIds(holdfast), ["github-d1"]);
});

test("a payment that is repeated with another body counts once", async (t) => {
  const holdfast = await serveWorkflows(t);
  const { pay } = await serveApp(t, holdfast);
  const run = await holdfast.start(purchase, "purchase-7", "7");
  assert.equal(await pay({ pending_webhooks: 2 }), 204);
  assert.equal(await run.result(), "order 7, paid by pi_1");
  assert.equal(await pay({ pending_webhooks: 1 }), 204);
  assert.deepEqual(await runIds(holdfast), ["purchase-7"]);
});

test("a payment before its run is kept", async (t) => {
  const holdfast = await serveWorkflows(t);
  const { pay } = await serveApp(t, holdfast);
  assert.equal(await pay(), 204);
  const run = await holdfast.start(purchase, "purchase-7", "7");
  assert.equal(await run.result(), "order 7, paid by pi_1");
});

test("a payment after the end of its run goes to a person once", async (t) => {
  const holdfast = await serveWorkflows(t);
  const { pay } = await serveApp(t, holdfast);
  await holdfast.start(purchase, "purchase-7", "7");
  await holdfast.advance("8d");
  assert.deepEqual([await pay(), await pay()], [204, 204]);
  assert.deepEqual(await runIds(holdfast), ["purchase-7", "review-pi_1"]);
  await holdfast.advance();
  assert.equal((await holdfast.waits()).length, 1);
  await holdfast.run("review-pi_1").signal(handled, true);
  assert.equal(await holdfast.run("review-pi_1").result(), "pi_1");
});

test("the answer is 500 while the cluster is unreachable", async (t) => {
  const { push, pay } = await serveApp(t, await clientWithoutCluster(t));
  assert.deepEqual([await push(), await pay()], [500, 500]);
});
