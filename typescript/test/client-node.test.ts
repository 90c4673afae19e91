// The client against a real node: its host, waiting, schedules and codecs.

import assert from "node:assert/strict";
import { subtle } from "node:crypto";
import { writeFile } from "node:fs/promises";
import { createServer } from "node:net";
import { join } from "node:path";
import { after, describe, test } from "node:test";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { Client, type Codec, HostError, request, signal, step, stream, view, workflow } from "holdfast";
import { freePorts, hostsOf, TestNode, until } from "./support/cluster.ts";
import { Program } from "./support/program.ts";

const go = signal<string>("go");
const ask = request<string, string>("ask");
const texts = stream<string>("texts");
const last = view<string>("last");

const echo = step("echo", (text: string) => text);
const report = workflow("report", async (_cx, input: unknown) => input);
const waiting = workflow("waiting", async (cx) => await cx.wait(go));
const secretive = workflow("secretive", async (cx, input: string) => {
  const { input: question, reply } = await cx.receive(ask);
  cx.emit(texts, reply(await cx.step(echo, question)));
  cx.publish(last, question);
  return `${input} ${await cx.wait(go)}`;
});

setFlagsFromString("--expose-gc");
const collectGarbage: () => void = runInNewContext("gc");

const cleanUps: (() => Promise<unknown>)[] = [];
const node = await TestNode.start({ after: (cleanUp) => cleanUps.push(cleanUp) });
const { client } = node;

/** Returns the ID of the one host that `work` starts. */
async function hostOf(work: () => Promise<unknown>): Promise<number> {
  const before = hostsOf();
  await work();
  const started = hostsOf().filter((pid) => !before.includes(pid));
  assert.equal(started.length, 1);
  return started[0] as number;
}

describe("with a node", async () => {
  after(() => cleanUps[0]?.());
  await node.serve({ workflows: [report, waiting] });

  test("execute starts a run once and returns its output, also if the client has a timeout", async () => {
    assert.deepEqual(await client.execute(report, "executed", { cents: 5 }), { cents: 5 });
    assert.deepEqual(await client.execute(report, "executed", { cents: 5 }), { cents: 5 });
    await assert.rejects(client.execute(report, "executed", 6), { kind: "id_conflict" });
    assert.equal(await client.execute(waiting, "signalled", undefined, { withSignal: [go, "now"] }), "now");
    await assert.rejects(client.execute(waiting, "too-slow", undefined, { timeout: 1 }), { name: "RunFailed" });
    assert.equal(await node.connect({ timeout: "1m" }).execute(report, "in-two-calls", 7), 7);
  });

  test("the first calls start one host, which is replaced if it dies, and ends with the client", async () => {
    await client.start(waiting, "orphan");
    const own = node.connect();
    const first = await hostOf(() => Promise.all([own.runs(), own.runs(), own.waits()]));
    const result = own.run("orphan").result();
    process.kill(first, "SIGKILL");
    await assert.rejects(result, HostError);

    const second = await hostOf(() => own.runs());
    const open = assert.rejects(own.run("orphan").result(), HostError);
    await own[Symbol.asyncDispose]();
    await open;
    assert.equal(hostsOf().includes(second), false);
  });

  test("a client that is closed during its first call leaves no host", async () => {
    const [own, before] = [node.connect(), hostsOf()];
    await Promise.allSettled([own.runs(), own.close()]);
    assert.deepEqual(hostsOf(), before);
  });

  test("the host of a forgotten client ends, but only after its open calls", async () => {
    const run = await client.start(waiting, "forgotten");
    const results: Promise<unknown>[] = [];
    const busy = await hostOf(async () => {
      const forgotten = new Client({ endpoints: node.endpoint });
      results.push(forgotten.run(run.id).result());
      await forgotten.runs();
    });
    const idle = await hostOf(() => new Client({ endpoints: node.endpoint }).runs());
    const isCollected = (pid: number) => () => {
      collectGarbage();
      return !hostsOf().includes(pid);
    };
    await until(isCollected(idle));
    await run.signal(go, "now");
    assert.equal(await results.pop(), "now");
    await until(isCollected(busy));
  });

  test("a program ends by itself after its calls and loops, however they end", async (t) => {
    await client.start(waiting, "endless");
    const file = join(node.folder, "program.mjs");
    await writeFile(
      file,
      `import { Client, stream, view } from ${JSON.stringify(import.meta.resolve("holdfast"))};
      const run = new Client({ timeout: "1h" }).run("endless");
      const reader = run.read(stream("texts"));
      const next = reader.next();
      await run.status();
      await reader.return();
      console.log((await next).done);
      for (const call of [
        () => run.result({ timeout: 10 }),
        () => run.result({ timeout: 10, unlessHeld: true }),
        () => run.watch(view("last"), { timeout: 10 }).next(),
        () => run.result({ timeout: "60d", unlessHeld: true, signal: AbortSignal.timeout(50) }),
      ]) await call().catch((error) => console.log(error.kind ?? error.name));`,
    );
    const output = await new Program(t, file, { env: node.env }).succeeded();
    assert.equal(output, "true\ntimed_out\ntimed_out\ntimed_out\nTimeoutError\n");
  });

  test("a program goes on after a close during which its last call has ended", async (t) => {
    await client.start(waiting, "awaited");
    const file = join(node.folder, "closing.mjs");
    await writeFile(
      file,
      `import { Client } from ${JSON.stringify(import.meta.resolve("holdfast"))};
      for (let round = 0; round < 10; round++) {
        const [client, controller] = [new Client(), new AbortController()];
        const run = client.run("awaited");
        run.result({ signal: controller.signal }).catch(() => {});
        await run.status();
        process.nextTick(() => controller.abort());
        await client.close();
      }
      console.log("closed");`,
    );
    assert.equal(await new Program(t, file, { env: node.env }).succeeded(), "closed\n");
  });

  test("the timeout of a client ends a call that no node answers", async (t) => {
    const port = await freePorts();
    const silent = createServer((socket) => socket.on("error", () => {}).resume()).listen(port, "127.0.0.1");
    const impatient = new Client({ endpoints: [`127.0.0.1:${port}`], timeout: 200 });
    t.after(() => impatient.close().finally(() => silent.close()));
    await assert.rejects(impatient.runs(), { kind: "unavailable", message: /within 200 ms/ });
  });

  test("a folder that cannot be used is named by each call, and leaves no host", async () => {
    const [wrong, before] = [new Client({ endpoints: `file:${node.folder}` }), hostsOf()];
    for (const _ of [1, 2])
      await assert.rejects(wrong.runs(), { name: "ClientError", message: new RegExp(node.folder) });
    assert.deepEqual(hostsOf(), before);
  });

  test("an update of a schedule keeps what it does not name, and resets what is null", async () => {
    const resettable = { zone: "Europe/Berlin", overlap: "allow", catchUp: "1h", jitter: "1m", timeout: "2h" } as const;
    const others = { starting: "2040-01-08T09:00:00", attributes: { my_team: "a" }, serialKey: "key", priority: 3 };
    const schedule = await client.createSchedule(
      report,
      "all",
      { my_key: 1 },
      { every: "1d", tenant: 7, ...resettable, ...others },
    );
    const kept = await schedule.update({ every: "2d", jitter: undefined });
    assert.deepEqual({ ...kept, ...resettable, attributes: others.attributes, serialKey: "key", priority: 3 }, kept);
    assert.deepEqual([kept.every, kept.input, kept.next[0]], ["2d", { my_key: 1 }, new Date("2040-01-08T08:00:00Z")]);
    assert.match(kept.starting ?? "", /^2040-01-08/);
    assert.equal(kept.tenant, "7");
    const moved = await schedule.update({ starting: new Date("2041-01-08T08:00:00.250Z") });
    assert.equal(moved.starting, "2041-01-08T09:00:00");

    const nulls = Object.fromEntries(Object.keys({ ...resettable, ...others }).map((name) => [name, null]));
    const reset = await schedule.update({ ...nulls, tenant: null, input: null });
    const plain = await (await client.createSchedule(report, "plain", null, { every: "2d" })).describe();
    assert.deepEqual(reset, { ...plain, name: "all", created: kept.created });
  });

  test("a schedule is paused, triggered, backfilled, listed and deleted", async () => {
    const schedule = await client.createSchedule(report, "monthly", "{{month}}", {
      cron: "@monthly",
      overlap: "allow",
      inputIsTemplate: true,
    });
    const once = client.schedule("monthly", { request: "once" });
    await once.pause("holidays");
    const listed = (await client.schedules()).find(({ name }) => name === "monthly");
    assert.deepEqual([listed?.paused, listed?.pauseReason, listed?.created instanceof Date], [true, "holidays", true]);
    await schedule.resume();
    await once.pause("holidays");
    assert.equal((await schedule.describe()).paused, false);
    assert.match(await schedule.trigger(), /^monthly\//);

    const range = [new Date("2020-01-01"), new Date("2020-02-01")] as const;
    const preview = await schedule.previewBackfill(...range);
    assert.deepEqual([preview.existing, await schedule.backfill(...range)], [[], preview.runs]);
    await until(async () => (await schedule.previewBackfill(...range)).existing.length === 2);
    assert.equal(await client.run(preview.runs[1] ?? "").result(), "2020-02");
    await schedule.delete();
    await assert.rejects(schedule.describe(), { kind: "not_found" });
  });

  test("an async codec hides all payloads, and its secret is used for digests", async () => {
    const key = await subtle.generateKey({ name: "AES-CBC", length: 128 }, false, ["encrypt", "decrypt"]);
    const cipher = { name: "AES-CBC", iv: new Uint8Array(16) };
    let hasGivenSecret = false;
    const codec: Codec = {
      encode: (payload) => subtle.encrypt(cipher, key, payload.buffer),
      decode: (encoded) => subtle.decrypt(cipher, key, encoded),
      async digestSecret() {
        hasGivenSecret = true;
        return Buffer.from("the secret of an earlier key");
      },
    };
    const own = node.connect({ codec });
    await node.serve({ queue: "secrets", workflows: [secretive], steps: [echo], client: own });
    const run = await own.start(secretive, "secretive", "Lovelace 1");
    assert.equal(await run.request(ask, "Lovelace 2"), "Lovelace 2");
    await run.signal(go, "Lovelace 3");
    assert.equal(await run.result(), "Lovelace 1 Lovelace 3");
    assert.deepEqual(
      [(await run.read(texts).next()).value.pieces, await run.view(last)],
      [["Lovelace 2"], "Lovelace 2"],
    );
    assert.equal((await run.describe()).input, "Lovelace 1");
    assert.ok(hasGivenSecret);
    assert.doesNotMatch(await node.command(["run", "export", run.id]), /Lovelace/);
  });

  test("a codec that throws or returns no bytes fails its call", async () => {
    const failures: [Codec["encode"], RegExp][] = [
      [() => Promise.reject(new Error("the vault is sealed")), /the vault is sealed/],
      [() => "text" as never, /has to return a Uint8Array/],
    ];
    for (const [encode, message] of failures) {
      const own = node.connect({ codec: { encode, decode: (encoded) => encoded } });
      await assert.rejects(own.start(report, "never", 1), { kind: "crashed", message });
    }
  });
});
