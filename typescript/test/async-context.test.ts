// What a function of `cx.run` and the callbacks of a step find in their async context.

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { EventEmitter, once } from "node:events";
import { test } from "node:test";
import * as Sentry from "@sentry/node";
import { Client, request, step, TryAgain } from "holdfast";
import { SharedCluster } from "./support/shared-cluster.ts";

const tenant = new AsyncLocalStorage<string>();
const cluster = await SharedCluster.start();

test("each attempt of cx.run has the context of its call, and a registered step does not", async () => {
  const registered = step("registered", () => tenant.getStore() ?? "none");
  const output = await cluster.outputOf(
    async (cx) => {
      const look = async () => {
        await cx.sleep("1h");
        return await cx.run("look", ({ number }) => {
          if (number === 1) throw new TryAgain();
          return tenant.getStore() ?? "none";
        });
      };
      const seen = await Promise.all([tenant.run("ada", look), tenant.run("bob", look), look()]);
      return [...seen, await tenant.run("eve", () => cx.step(registered))];
    },
    { steps: [registered] },
  );
  assert.deepEqual(output, ["ada", "bob", "none", "none"]);
});

test("the hook around an attempt runs within the context of the call", async () => {
  const output = await cluster.outputOf((cx) => tenant.run("ada", () => cx.run("look", () => tenant.getStore())), {
    aroundAttempt: (_, next) => tenant.run(`hook of ${tenant.getStore()}`, next),
  });
  assert.equal(output, "hook of ada");
});

test("a span of Sentry around cx.run is active in its function", async () => {
  Sentry.init({ defaultIntegrations: false, tracesSampleRate: 1 });
  const look = () => {
    const span = Sentry.getActiveSpan();
    return span ? Sentry.spanToJSON(span).name : "none";
  };
  const output = await cluster.outputOf((cx) => Sentry.startSpan({ name: "checkout" }, () => cx.run("look", look)));
  assert.equal(output, "checkout");
});

test("a callback of a step that has ended may send a request to its run", async () => {
  const report = request<string, string>("report");
  const job = new EventEmitter();
  let reply: Promise<string> | undefined;
  const run = await cluster.run(async (cx) => {
    await cx.run("begin", ({ runId }) => {
      reply = once(job, "done").then(() => new Client().run(runId).request(report, "done"));
    });
    (await cx.receive(report)).reply("thanks");
  });
  await cluster.holdfast.advance();
  job.emit("done");
  assert.equal(await reply, "thanks");
  await run.result();
});
