// A worker and its host as processes: leases, signals, and what happens if one of them dies or freezes.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { existsSync, readdirSync, readFileSync, renameSync, symlinkSync, writeFileSync } from "node:fs";
import { getPriority, setPriority } from "node:os";
import { join } from "node:path";
import { after, describe, type TestContext, test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import { HostError, setLogger, startWorker, step, type WorkerOptions, workflow } from "holdfast";
import { HostClock } from "../src/thread/host-clock.ts";
import { hostsOf, TestNode, until } from "./support/cluster.ts";
import { assertNames } from "./support/places.ts";
import { Program, type ProgramOptions } from "./support/program.ts";

const node = await TestNode.start({ after }, { HOLDFAST_LEASE__TERM: "3s", HOLDFAST_LEASE__BEAT: "250ms" });
/** A worker takes signals that are closer together for one. */
const SAME_SIGNAL_WITHIN_MS = 200;
const PACKAGE = fileURLToPath(import.meta.resolve("holdfast"));
let queues = 0;

/** Compiling the program once is faster than doing it at each start. */
async function compile(name: string, external: string[]): Promise<string> {
  const outfile = join(node.folder, name);
  const entryPoints = [fileURLToPath(new URL("processes/worker.ts", import.meta.url))];
  const options = {
    bundle: true,
    platform: "node",
    format: "esm",
    sourcemap: true,
    alias: { holdfast: PACKAGE },
  } as const;
  await build({ ...options, entryPoints, outfile, external });
  return outfile;
}

const compiled = await compile("worker.mjs", [PACKAGE]);

interface Launch extends ProgramOptions {
  file?: string;
}

/** The program `processes/worker.ts` on a queue of its own. */
class WorkerProgram extends Program {
  readonly queue: string;
  #runs = 0;

  static async start(t: TestContext, options: Partial<WorkerOptions> = {}, program: Launch = {}) {
    const worker = new WorkerProgram(t, `queue-${++queues}`, options, program);
    await worker.printed(/connected to/);
    return worker;
  }

  constructor(t: TestContext, queue: string, options: Partial<WorkerOptions> = {}, program: Launch = {}) {
    const env = { ...node.env, OPTIONS: JSON.stringify(options), GATE: join(node.folder, queue), ...program.env };
    super(t, program.file ?? compiled, {
      args: [queue],
      env,
      flags: ["--enable-source-maps", ...(program.flags ?? [])],
    });
    this.queue = queue;
  }

  get host(): number {
    const [host, ...others] = hostsOf(this.pid);
    assert.ok(host && others.length === 0);
    return host;
  }

  async run(scenario: string) {
    const id = `${this.queue}-${++this.#runs}`;
    const flow = workflow<string, unknown>(this.queue);
    return await until(() => node.client.start(flow, id, scenario).catch(() => undefined));
  }

  async begin(scenario: "gated" | "deaf") {
    const run = await this.run(scenario);
    await this.printed(new RegExp(`${scenario} begins`));
    return run;
  }

  openGate(): void {
    writeFileSync(join(node.folder, this.queue), "");
  }
}

function freeze(t: TestContext, pid: number): void {
  process.kill(pid, "SIGSTOP");
  t.after(() => existsSync(`/proc/${pid}`) && process.kill(pid, "SIGCONT"));
}

/** Gives a worker a host with one of the faults of `processes/faulty-host.js`. */
function withFaultyHost(fault: string): Launch {
  const host = fileURLToPath(new URL("processes/faulty-host.js", import.meta.url));
  return { env: { HOLDFAST_HOST: host, REAL_HOST: process.env.HOLDFAST_HOST ?? "", FAULT: fault } };
}

/** Leaves the main thread of a process about a tenth of a core. */
function starve(t: TestContext, pid: number): void {
  const core = readFileSync("/proc/self/status", "utf8").match(/Cpus_allowed_list:\s*(\d+)/)?.[1] ?? "0";
  execFileSync("taskset", ["-pc", core, `${pid}`]);
  setPriority(pid, Math.min(getPriority() + 10, 19));
  const rival = spawn("taskset", ["-c", core, process.execPath, "-e", "while (process.uptime() < 60);"]);
  t.after(() => rival.kill());
}

describe("a worker", { concurrency: 3 }, () => {
  test("keeps the lease of a step that computes or waits in execSync, and warns with its line", async (t) => {
    const worker = await WorkerProgram.start(t);
    assert.deepEqual(await (await worker.run("long")).result(), [1, 1]);
    assertNames(worker.output, "computes\\] this step blocks the event loop at PLACE", "durationMs);");
    assertNames(worker.output, "executes\\] this step blocks the event loop at PLACE", "execSync(");
  });

  for (const fault of ["cannot listen", "cannot be reached"]) {
    test(`warns and keeps its leases without a Unix socket, if its host ${fault}`, async (t) => {
      const worker = await WorkerProgram.start(t, {}, withFaultyHost(fault));
      assert.match(worker.output, /steps are slower, because the host has no channel for a watchdog/);
      assert.deepEqual(await (await worker.run("waiting")).result({ unlessHeld: true }), [1, 1]);
      process.kill(worker.pid, "SIGTERM");
      assert.equal(await worker.ended, 0);
    });
  }

  test("replaces a first host that is killed during the start", async (t) => {
    const worker = await WorkerProgram.start(t, {}, withFaultyHost("is killed once"));
    assert.match(worker.output, /has ended with SIGKILL, so the worker .* starts another one/);
  });

  test("goes on if the lease of a step ends before that step could begin", async (t) => {
    const worker = await WorkerProgram.start(t);
    assert.deepEqual(await (await worker.run("behind")).result(), [1, "quick"]);
  });

  test("keeps the lease of a step that cannot begin while another one blocks", async (t) => {
    const worker = await WorkerProgram.start(t);
    assert.deepEqual(await (await worker.run("waiting")).result({ unlessHeld: true }), [1, 1]);
  });

  test("records a large result although the program blocks right after it", async (t) => {
    const worker = await WorkerProgram.start(t);
    const run = await worker.run("large");
    await until(async () => (await run.journal()).some((row) => row.itemOutcomes || row.outcomes.length > 0));
    worker.openGate();
    assert.equal(await run.result(), 900_000);
  });

  test("exits with code 70 if a step outlasts its lease after the host has died", async (t) => {
    const worker = await WorkerProgram.start(t);
    await worker.begin("deaf");
    process.kill(worker.host, "SIGKILL");
    assert.equal(await worker.ended, 70);
    assertNames(worker.output, "step deaf of run \\S+ did not stop before .* it begins at PLACE", 'step("deaf"');
    assert.doesNotMatch(worker.output, /debugger/);
  });

  test("names the step that blocks the others when their leases end", async (t) => {
    const worker = await WorkerProgram.start(t);
    await worker.run("blocks");
    await worker.printed(/blocks the event loop/);
    process.kill(worker.host, "SIGKILL");
    assert.equal(await worker.ended, 70);
    assertNames(worker.output, "did not stop .*; step blocks of run \\S+ blocks .* at PLACE", "for (;;)");
  });

  for (const [scenario, end, words, line] of [
    ["waits in execSync", "SIGKILL", "waits in execSync at PLACE", "execSync(SCRIPT"],
    ["ignores the signal", 70, "it begins at PLACE", 'step("converts"'],
  ] as const) {
    test(`ends with all its processes if a step ${scenario} beyond its lease`, async (t) => {
      const worker = await WorkerProgram.start(t);
      const run = await worker.run(scenario);
      await until(() => existsSync(join(node.folder, `${worker.queue}.lock`)));
      process.kill(worker.host, "SIGKILL");
      assert.equal(await worker.ended, end);
      assertNames(worker.output, `did not stop .* ${words}`, line);
      new WorkerProgram(t, worker.queue);
      assert.equal(await run.result(), true);
    });
  }

  test("ends the script of a shell that a step has killed, before the next attempt", async (t) => {
    const worker = await WorkerProgram.start(t);
    assert.equal(await (await worker.run("kills its shell")).result(), true);
  });

  test("keeps the lease of an overdue attempt, names it, and retries it once it has returned", async (t) => {
    const worker = await WorkerProgram.start(t);
    const run = await worker.run("late");
    await until(async () => /\(attempt 1\), overdue for ([7-9]|\d\d) s/.test((await run.explain()).sentence));
    assertNames(
      worker.output,
      "step late of run \\S+ was told to stop, and goes on; it begins at PLACE",
      'step("late"',
    );
    worker.openGate();
    assert.equal(await run.result(), 2);
  });

  test("may go on beside a step that does not stop", async (t) => {
    const worker = await WorkerProgram.start(t, { ifStuck: "goOn" });
    const run = await worker.begin("deaf");
    process.kill(worker.host, "SIGKILL");
    await worker.printed(/deaf begins.*deaf begins/s);
    worker.openGate();
    await run.result();
  });

  test("stops its steps if its host freezes, and replaces the host", async (t) => {
    const worker = await WorkerProgram.start(t, { frozenAfter: "5s" });
    const run = await worker.begin("gated");
    freeze(t, worker.host);
    await worker.printed(/gated is stopped.*has stopped answering.*gated begins/s);
    worker.openGate();
    await run.result();
  });

  test("stops its steps if its host dies, and tries until another one starts", async (t) => {
    const host = join(node.folder, "holdfast-host");
    symlinkSync(process.env.HOLDFAST_HOST ?? assert.fail("set HOLDFAST_HOST"), host);
    const worker = await WorkerProgram.start(t, {}, { env: { HOLDFAST_HOST: host } });
    const run = await worker.begin("gated");
    renameSync(host, `${host}-away`);
    process.kill(worker.host, "SIGKILL");
    await worker.printed(/gated is stopped.*cannot be started/s);
    renameSync(`${host}-away`, host);
    worker.openGate();
    await run.result();
    // The host shares the standard error of the program, so this waits for the end of both.
    assert.equal(await worker.stop("SIGKILL"), "SIGKILL");
  });

  test("does not blame a function for waiting for a processor", async (t) => {
    const worker = await WorkerProgram.start(t, { blockedAfter: 700 });
    starve(t, worker.pid);
    await (await worker.run("spins")).result();
    assert.doesNotMatch(worker.output, /has blocked/);
  });

  test("finishes its steps after SIGTERM", async (t) => {
    const worker = await WorkerProgram.start(t, { grace: "1m" });
    await worker.begin("gated");
    worker.child.kill("SIGTERM");
    await worker.printed(/ends once its steps have ended \(1 running\)/);
    worker.openGate();
    assert.match(await worker.succeeded(), /gated is done\nserve has returned/);
  });

  test("stops its steps at a second signal", async (t) => {
    const worker = await WorkerProgram.start(t, { grace: "1h" });
    await worker.begin("gated");
    worker.child.kill("SIGINT");
    await worker.printed(/ends once/);
    await delay(SAME_SIGNAL_WITHIN_MS);
    worker.child.kill("SIGINT");
    assert.match(await worker.succeeded(), /gated is stopped\nserve has returned/);
  });

  test("warns once of a clock, quarantines functions that block or share a promise, and ends when drained", async (t) => {
    const worker = await WorkerProgram.start(t, { name: "drained", blockedAfter: 1500 });
    // The first runs are watched more closely than the later ones.
    for (let count = 0; count < 21; count++) assert.equal(await (await worker.run("clock")).result(), "number");
    assertNames(worker.output, "warn: .* at PLACE it uses the clock", "Date.now()");
    assert.equal(worker.output.match(/uses the clock/g)?.length, 1);
    await worker.run("shared");
    assertNames((await worker.printed(/at \S+ it waits for/))[0], "at PLACE", "await shared");
    const loop = await worker.run("loop");
    assertNames((await worker.printed(/function has blocked for 1 s at \S+/))[0], "at PLACE", "for (;;) JSON");
    await worker.printed(/has blocked for 1.5 s/);
    await loop.cancel();
    assert.equal(await (await worker.run("clock")).result(), "number");
    await node.command(["worker", "drain", "drained"]);
    assert.match(await worker.succeeded(), /serve has returned/);
  });

  test("blames the run and kills itself if a function blocks in a native call", async (t) => {
    const worker = await WorkerProgram.start(t, { blockedAfter: 100 });
    const run = await worker.run("native");
    assert.equal(await worker.ended, "SIGKILL");
    assert.match(worker.output, new RegExp(`ends, because the workflow function of run ${run.id} .* in a native call`));
    assert.match(JSON.stringify([await run.explain(), await run.describe()]), /it has blocked for .* in a native call/);
  });

  test("names the lines of a program that is bundled with this package", async (t) => {
    const worker = await WorkerProgram.start(
      t,
      { blockedAfter: 500 },
      { file: await compile("bundle.mjs", []), flags: ["--unhandled-rejections=strict"] },
    );
    worker.openGate();
    assert.equal(await (await worker.run("gated")).result(), 1);
    await (await worker.run("forgets")).result();
    await worker.printed(/without awaiting a failure: Error: forgotten/);
    await (await worker.run("clock")).result();
    assertNames((await worker.printed(/at \S+ it uses/))[0], "at PLACE", "Date.now()");
    await worker.run("shared");
    assertNames((await worker.printed(/at \S+ it waits for/))[0], "at PLACE", "await shared");
    await worker.run("loop");
    assertNames((await worker.printed(/blocked for 0.5 s at \S+/))[0], "at PLACE", "for (;;) JSON");
  });

  test("does not take a breakpoint for a function that blocks", async (t) => {
    const flags = ["--import", import.meta.resolve("./processes/debugger.js")];
    const worker = await WorkerProgram.start(t, { blockedAfter: 500 }, { flags });
    await worker.printed(/the debugger is attached/);
    assert.equal(await (await worker.run("breakpoint")).result(), "continued");
    assert.doesNotMatch(worker.output, /blocked/);
  });
});

const steps = [step("one", () => 1)];

test("a host that is missing, older or another program is named, and so is a refusal of the cluster", async (t) => {
  await assert.rejects(startWorker({ queue: "", steps, client: node.client }), { name: "ClientError" });
  await assert.rejects(startWorker({ queue: "q", steps, ifStuck: "wait" as "exit" }), /use "exit" or "goOn"/);
  const original = process.env.HOLDFAST_HOST;
  t.after(() => Object.assign(process.env, { HOLDFAST_HOST: original }));
  const script = (name: string, text: string) => {
    writeFileSync(join(node.folder, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
    return join(node.folder, name);
  };
  const greeting = (version: string, fields: object) => {
    const hello = JSON.stringify({ call: { hello: { version, ...fields } } });
    return script(version, `printf '\\0\\0\\0\\${hello.length.toString(8)}%s' '${hello}'; exec cat`);
  };
  const hosts: [path: string, problem: RegExp][] = [
    [join(node.folder, "missing"), /cannot be started \(ENOENT\)/],
    [join(script("file", ""), "below"), /cannot be started \(ENOTDIR\)/],
    [script("talks", "echo hello there; exec cat"), /does not answer as holdfast-host does/],
    [script("ends", "exit 3"), /does not answer as holdfast-host does/],
    [greeting("0.2.0", { protocols: [1] }), /has version 0.2.0, which does not speak protocol 2/],
    [greeting("0.3.0", { protocols: [1, 2] }), /has version 0.3.0, but this package needs 0.6.0 or later/],
    [greeting("0.5.0", { protocols: [1, 2], features: ["watchdog"] }), /has version 0.5.0, but .* needs 0.6.0/],
  ];
  for (const [path, problem] of hosts) {
    process.env.HOLDFAST_HOST = path;
    const error = await startWorker({ queue: "q", steps, client: node.client }).catch((error) => error);
    assert.ok(error instanceof HostError && error.message.includes(path), String(error));
    assert.match(error.message, problem);
  }
});

test("a worker that has stopped leaves neither a child nor a thread", async () => {
  const count = () => ({ hosts: hostsOf().length, threads: readdirSync("/proc/self/task").length });
  const before = count();
  for (let round = 0; round < 3; round++) await (await startWorker({ queue: "q", steps, client: node.client })).stop();
  await until(() => count().threads <= before.threads);
  assert.equal(count().hosts, before.hosts);
});

test("a worker warns if it is process 1", async (t) => {
  const messages: string[] = [];
  const { pid } = process;
  setLogger(({ message }) => messages.push(message));
  t.after(() => setLogger(undefined));
  Object.defineProperty(process, "pid", { value: 1 });
  const starting = startWorker({ queue: "q", steps, client: node.client });
  Object.defineProperty(process, "pid", { value: pid });
  await (await starting).stop();
  assert.match(messages.join(), /process ID 1.*docker run --init/);
});

test("a slow answer about the clock of the host neither lengthens a lease nor ends it early", () => {
  const same = new HostClock();
  same.calibrate(1000, 3000, 9000);
  assert.deepEqual([same.toLocal(5000), same.uncertaintyMs], [5000, 0]);
  const other = new HostClock();
  other.calibrate(0, 50_900, 1000);
  assert.ok(other.toLocal(55_000) <= 5000 && other.toLocal(55_000) + other.uncertaintyMs >= 5000);
  other.calibrate(2000, 52_001, 2002);
  other.calibrate(3000, 57_000, 8000);
  assert.deepEqual([other.toLocal(55_000), other.uncertaintyMs], [4998, 4]);
});
