// Tests of what deploys, rollbacks and repairs do to entities and loops on a real node.

import assert from "node:assert/strict";
import { after, type TestContext, test } from "node:test";
import { type Cx, entity, request, setLogger, workflow } from "holdfast";
import { z } from "zod";
import { encrypted } from "../examples/guides/security.ts";
import { TestNode, until } from "./support/cluster.ts";

setLogger(() => {});
const node = await TestNode.start({ after });
const { client } = node;
const add = request<number, number>("add");

async function serve(t: TestContext, options: Parameters<TestNode["serve"]>[0]) {
  const worker = await node.serve(options);
  t.after(() => worker.stop());
  return worker;
}

function purseOf(name: string) {
  return entity(name, {
    state: () => ({ cents: 0 }),
    handlers: { add: (_cx, state, cents: number) => (state.cents += cents) },
  });
}

async function assertCheckReports(version: string, finding: RegExp): Promise<void> {
  await assert.rejects(node.command(["deploy", "check", version, "-o", "json"]), { code: 8, stdout: finding });
}

test("a renamed field holds an entity until a migration comes, and again after a rollback", async (t) => {
  const renamed = (version: number, migrate?: (stored: { cents?: number }) => object) =>
    entity("purse", {
      version,
      migrate,
      state: () => ({ balance: 0 }),
      handlers: { add: (_cx, state, cents: number) => (state.balance += cents) },
    });
  const migrating = renamed(3, ({ cents, ...others }) => ({ balance: cents, ...others }));
  await serve(t, { workflows: [purseOf("purse"), renamed(2), migrating] });
  await node.command(["deploy", "set", "purse@v1"]);
  const purse = client.entity(migrating, "purse-1");
  let balance = await purse.request(add, 300);

  for (const [misfit, finding] of [
    ["purse@v2", /reads the field cents/],
    ["purse@v1", /reads the field balance/],
  ] as const) {
    await assertCheckReports(misfit, finding);
    await node.command(["deploy", "set", misfit]);
    const sent = await purse.sendRequest(add, 1);
    await until(async () => (await purse.status()) === "quarantined");
    assert.deepEqual(await purse.state(), { balance });
    await node.command(["deploy", "check", "purse@v3"]);
    await node.command(["deploy", "set", "purse@v3"]);
    assert.equal(await sent.result(), ++balance);
  }
});

test("a codec hides the state, which its client reads without a worker", async (t) => {
  const secret = purseOf("secret");
  const fill = workflow("fill", async (cx) => {
    cx.send("secret-1", secret.handlers.add, 1);
    await cx.request("secret-1", secret.handlers.add, 2);
  });
  const trusted = node.connect({ codec: encrypted("s".repeat(32)) });
  const worker = await serve(t, { workflows: [secret, fill], client: trusted });
  await (await trusted.start(fill, "fill-1")).result({ timeout: "1m" });
  await until(async () => (await trusted.entity(secret, "secret-1").request(add, 0)) === 3);
  await worker.stop();
  assert.deepEqual(await trusted.entity(secret, "secret-1").state(), { cents: 3 });
  await assert.rejects(client.entity(secret, "secret-1").state());
});

/** A loop that adds to one field of its folded state. */
function loopOf(name: string, version: number, field: string, load: (cx: Cx) => Record<string, number> | undefined) {
  return workflow(name, { version }, async (cx) => {
    const before = load(cx)?.[field] ?? 0;
    const { input, reply } = await cx.receive(add);
    await cx.fold({ [field]: reply(before + input) }, { upgrade: true });
  });
}

test("deploy check names a field of a folded state that a schema or an initial state lacks", async (t) => {
  const first = loopOf("loop", 1, "cents", (cx) => cx.folded({ initial: { cents: 0 } }));
  const workflows = [
    first,
    loopOf("loop", 2, "balance", (cx) => cx.folded(z.object({ balance: z.int().default(0) }))),
    loopOf("loop", 3, "balance", (cx) => cx.folded({ initial: { balance: 0 } })),
    loopOf("loop", 4, "cents", (cx) => cx.folded({ initial: { cents: 0, fee: 0 } })),
  ];
  await serve(t, { workflows });
  await node.command(["deploy", "set", "loop@v1"]);
  await client.entity(first, "loop-1").request(add, 300);
  await assertCheckReports("loop@v2", /cents/);
  await assertCheckReports("loop@v3", /cents/);
  await node.command(["deploy", "check", "loop@v4"]);
});

test("a loop that upgrades at its fold hands its state over to an entity", async (t) => {
  const loop = loopOf("heir", 1, "cents", (cx) => cx.folded({ initial: { cents: 0 } }));
  const heir = { ...purseOf("heir"), version: 2 };
  await serve(t, { workflows: [loop, heir] });
  await node.command(["deploy", "set", "heir@v1"]);
  await client.entity(loop, "heir-1").request(add, 300);
  await node.command(["deploy", "set", "heir@v2"]);
  const purse = client.entity(heir, "heir-1");
  assert.deepEqual([await purse.request(add, 1), await purse.request(add, 1)], [301, 302]);
  assert.deepEqual([await purse.state(), (await purse.describe()).version], [{ cents: 302 }, 2]);
});

test("the check names a request for later whose handler or field a version lacks", async (t) => {
  const planOf = (version: number, name: string, input: z.ZodType) =>
    entity("plan", {
      version,
      state: () => ({}),
      inputs: { [name]: input },
      handlers: {
        [name]: (cx: Cx, _: object, fee: unknown) =>
          cx.send(cx.runId, request<unknown, unknown>(name), fee, { delay: "1h" }),
      },
    });
  const fee = z.object({ cents: z.int() });
  const first = planOf(1, "renew", fee);
  await serve(t, { workflows: [first, planOf(2, "charge", fee), planOf(3, "renew", z.object({}))] });
  await node.command(["deploy", "set", "plan@v1"]);
  await client.entity(first, "plan-1").request(request<unknown, unknown>("renew"), { cents: 5 });
  await node.command(["deploy", "check", "plan@v1"]);
  await assert.rejects(node.command(["deploy", "check", "plan@v2"]), { code: 8, stderr: /renew.*NO_HANDLER/ });
  await assert.rejects(node.command(["deploy", "check", "plan@v3"]), { code: 8, stderr: /cents/ });
});
