// Wrong code in a workflow function is named with its file and line, and harms only its own run.

import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import { createHash, randomUUID } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, write, writeFileSync, writeSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { createServer, get } from "node:http";
import { createRequire } from "node:module";
import { type AddressInfo, connect, Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { nextTick } from "node:process";
import { type TestContext, test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { Client, type Cx, Fail, isReplaying, type LogRecord, setLogger, signal, step, workflow } from "holdfast";
import { type TestCluster, testCluster } from "holdfast/testing";
import { pino } from "pino";
import { assertNames } from "./support/places.ts";
import { Program } from "./support/program.ts";

type Code = (cx: Cx) => unknown;

const THIS_FILE = fileURLToPath(import.meta.url);
const double = step("double", (number: number) => 2 * number);
const decline = step("decline", () => {
  throw new Fail("DECLINED", "no funds");
});
const healthy = workflow("healthy", async (cx) => await cx.step(double, 21));
const go = signal<string>("go");

/** A test cluster that runs functions as workflows, and keeps the log. */
class Bench {
  readonly holdfast: TestCluster;
  readonly log: LogRecord[] = [];
  #runs = 0;

  static async open(t: TestContext): Promise<Bench> {
    const bench = new Bench(await testCluster(t));
    setLogger((record) => bench.log.push(record));
    t.after(() => setLogger(undefined));
    await bench.holdfast.serve({ workflows: [healthy], steps: [double, decline] });
    return bench;
  }

  private constructor(holdfast: TestCluster) {
    this.holdfast = holdfast;
  }

  get warnings(): string[] {
    return this.log.filter(({ level, run }) => level === "warn" && run).map(({ message }) => message);
  }

  async start(code: Code, blockedAfter?: number) {
    const name = `flow-${++this.#runs}`;
    const flow = workflow(name, async (cx) => (await code(cx)) as string);
    await this.holdfast.serve({ queue: name, workflows: [flow], steps: [double, decline], blockedAfter });
    return await this.holdfast.start(flow, name);
  }

  async result(code: Code): Promise<unknown> {
    return await (await this.start(code)).result();
  }

  /** Returns the reason for which the run is quarantined, once another run has completed. */
  async reason(code: Code, blockedAfter?: number): Promise<string> {
    const run = await this.start(code, blockedAfter);
    await this.holdfast.advance("7d");
    assert.equal(await run.status(), "quarantined", String(code));
    assert.equal(await (await this.holdfast.start(healthy, `after-${run.id}`)).result(), 42);
    return JSON.stringify(await run.explain());
  }
}

/** Returns a function that ignores the errors of another one, and then goes on. */
function catching(call: () => unknown): Code {
  return async (cx) => {
    await cx.step(double, 1);
    try {
      await call();
    } catch {
      // The function is broken all the same.
    }
    await cx.step(double, 2);
  };
}

function temporaryFolder(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-test-"));
  t.after(() => rmSync(folder, { recursive: true }));
  return folder;
}

test("timers, files, processes and clients are named, even if the function catches the error", async (t) => {
  const bench = await Bench.open(t);
  const file = join(temporaryFolder(t), "effect");
  const client = new Client({ endpoints: `file:${file}` });
  let hasFired = false;
  const fire = () => {
    hasFired = true;
  };
  const cases: [what: string, code: string, call: () => unknown][] = [
    ["a timer .setTimeout.; use cx.sleep", "setTimeout", () => setTimeout(fire)],
    ["a timer .setImmediate", "setImmediate", () => setImmediate(fire)],
    ["a timer", "delay", () => delay(3_600_000)],
    ["a timer", "AbortSignal", () => AbortSignal.timeout(1000)],
    ["a file .writeFileSync", "writeFileSync", () => writeFileSync(file, "")],
    ["a file .readFile", "readFile", () => readFile(THIS_FILE)],
    ["another process .execSync", "execSync", () => execSync(`touch ${file}`)],
    ["crypto.subtle.digest", "subtle", () => crypto.subtle.digest("SHA-256", new Uint8Array())],
    ["a client", "client.start", () => client.start(healthy, "inner")],
  ];
  for (const [what, code, call] of cases)
    assertNames(await bench.reason(catching(call)), `at PLACE it uses ${what}`, code);
  assert.deepEqual({ hasFired, hasFile: existsSync(file) }, { hasFired: false, hasFile: false });
});

test("the network is named, also on a connection that is open", async (t) => {
  const bench = await Bench.open(t);
  let requests = 0;
  const server = createServer((_, response) => response.end(String(++requests))).listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const url = `http://127.0.0.1:${port}`;
  const open = connect(port, "127.0.0.1").on("error", () => {});
  t.after(() => server.close().closeAllConnections());
  await Promise.all([once(open, "connect"), (await fetch(url)).text()]);
  const cases: [code: string, call: () => unknown][] = [
    ["fetch", () => fetch(url)],
    ["get(url)", () => get(url)],
    ["new Socket", () => new Socket().connect(port, "127.0.0.1").destroy()],
    ["open.write", () => open.write("\r\n")],
  ];
  for (const [code, call] of cases)
    assertNames(await bench.reason(catching(call)), "at PLACE it uses the network", code);
  assert.equal(requests, 1);
  // The client of an API keeps the original function, whose call only a later check can see.
  const kept = fetch;
  assertNames(await bench.reason(async () => await kept(url).catch(String)), "at PLACE it (?:uses|waits)", "kept(url)");
});

test("a test refuses clocks and random numbers", async (t) => {
  const bench = await Bench.open(t);
  class Deadline extends Date {}
  const cases: [what: string, code: string, call: () => unknown][] = [
    ["the clock .Date.now.; use cx.now", "Date.now", () => Date.now()],
    ["the clock", "new Date", () => new Date()],
    ["the clock", "performance", () => performance.now()],
    ["the clock", "hrtime", () => process.hrtime.bigint()],
    ["a random number .Math.random.; use cx.random", "Math.random", () => Math.random()],
    ["a random number", "randomUUID", () => randomUUID()],
    ["a random number", "crypto.randomUUID", () => crypto.randomUUID()],
  ];
  for (const [what, code, call] of cases)
    assertNames(await bench.reason(catching(call)), `at PLACE it uses ${what}`, code);
  const dates = await bench.result((cx) => {
    const [given, derived] = [new Date(0), new Deadline(0)];
    return [given.constructor === Date, cx.now() instanceof Date, derived instanceof Date, Date.UTC(1970)];
  });
  assert.deepEqual(dates, [true, true, true, 0]);
});

test("a function that reads an environment variable gets a warning, and a library does not", async (t) => {
  const bench = await Bench.open(t);
  const file = join(temporaryFolder(t), "node_modules", "library.js");
  mkdirSync(join(file, ".."));
  writeFileSync(file, "exports.region = () => { process.env.REGION = 1; return process.env.REGION; };");
  t.after(() => delete process.env.REGION);
  const [library, variables] = [createRequire(import.meta.url)(file), process.env];
  assert.deepEqual([await bench.result(() => library.region()), bench.warnings], ["1", []]);
  await bench.result(() => assert.equal(process.env.REGION, "1"));
  assertNames(bench.warnings.join(), "at PLACE it uses an environment variable", "assert.equal(process.env.REGION");
  assert.equal(process.env, variables);
});

test("a library may read clocks and load modules, and its other calls are named with the line of the program", async (t) => {
  const bench = await Bench.open(t);
  const folder = join(temporaryFolder(t), "node_modules", "library");
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, "lazy.js"), "setTimeout(() => {}); exports.name = 'lazy';");
  writeFileSync(
    join(folder, "index.js"),
    `exports.id = () => typeof (Date.now() + Math.random()) + " " + require("./lazy.js").name;
     exports.pause = () => setTimeout(() => {});
     exports.nap = (cx) => cx.sleep("soon");`,
  );
  const library = createRequire(import.meta.url)(folder);
  assert.equal(await bench.result(() => library.id()), "number lazy");
  assertNames(await bench.reason(() => library.pause()), "at PLACE it uses a timer", "library.pause");
  assertNames(await bench.reason((cx) => library.nap(cx)), "soon.*\\(PLACE\\)", "library.nap");
  assertNames(await bench.reason((cx) => library.nap(cx, "again")), "soon.*\\(PLACE\\)", '"again"');
});

test("loggers, stack traces, hashes, streams and unchecked calls are allowed", async (t) => {
  const bench = await Bench.open(t);
  const file = join(temporaryFolder(t), "log");
  const loggers = [
    pino(pino.destination({ dest: file, sync: true })),
    pino(pino.destination({ dest: file, sync: false })),
  ];
  const result = await bench.result(async (cx) => {
    process.stderr.write("");
    writeSync(2, "");
    write(2, "", () => {});
    if (!isReplaying()) console.log("a workflow may print");
    assert.equal(isReplaying(), cx.isReplaying);
    for (const logger of loggers) logger.info("a line");
    assert.match(String(new Error().stack), /wrong-code\.test\.ts/);
    cx.unchecked(() => readFileSync(THIS_FILE).length + Date.now());
    await new Promise((resolve) => process.nextTick(resolve));
    const { value } = await new ReadableStream({ start: (stream) => stream.enqueue("piece") }).getReader().read();
    return createHash("sha1").update(value).digest("hex").length + (await cx.step(double, 1));
  });
  assert.equal(result, 42);
  assert.match(readFileSync(file, "utf8"), /a line/);
  assert.deepEqual(bench.warnings, []);
});

test("outside of turns the globals are the originals, and fake timers come and go", async (t) => {
  const globals = () => [Date, Date.now, Date.prototype.constructor, Math.random, setTimeout, fetch, process.emit];
  const before = globals();
  const bench = await Bench.open(t);
  assert.deepEqual(
    await bench.result((cx) => cx.run("look", () => globals().every((one, n) => one === before[n]))),
    true,
  );
  t.mock.timers.enable({ apis: ["Date", "setTimeout", "setImmediate"], now: 5 });
  assertNames(await bench.reason(() => Date.now()), "at PLACE it uses the clock", "Date.now");
  assertNames(await bench.reason(() => setTimeout(() => {})), "at PLACE it uses a timer", "setTimeout");
  assert.equal(Date.now(), 5);
  t.mock.timers.reset();
  assert.deepEqual(globals(), before);
});

test("a failure that is awaited late is harmless, and one that is never awaited gives a warning", async (t) => {
  const bench = await Bench.open(t);
  const late = await bench.result(async (cx) => {
    const payment = (async () => await cx.step(decline))();
    await cx.sleep("1h");
    return await payment.catch((error) => error.code);
  });
  assert.deepEqual([late, bench.warnings], ["DECLINED", []]);
  await bench.result(async (cx) => {
    void cx.step(decline);
    void Promise.reject(new RangeError("forgotten"));
    await cx.race(cx.sleep("1h"), cx.wait(go));
  });
  const warnings = bench.warnings.join("\n");
  assertNames(warnings, "without awaiting a failure: .*no funds \\(PLACE\\)", "void cx.step(decline)");
  assertNames(warnings, "without awaiting a failure: RangeError: forgotten \\(PLACE\\)", "void Promise.reject");
  assert.equal(bench.warnings.length, 2);
});

test("a step that is still open when the function returns is named", async (t) => {
  const bench = await Bench.open(t);
  await bench.result(async (cx) => {
    [1].forEach(async (number) => void (await cx.step(double, number)));
  });
  assertNames(bench.warnings.join("\n"), "returned without awaiting double at PLACE", "[1].forEach");
});

test("an exception in a callback breaks the function and not the process", async (t) => {
  const bench = await Bench.open(t);
  const reason = await bench.reason(async (cx) => {
    queueMicrotask(() => JSON.parse("{"));
    await cx.sleep("1h");
  });
  assertNames(reason, "SyntaxError.*\\(PLACE\\)", "queueMicrotask");
});

test("an await of something that is no operation is named", async (t) => {
  const bench = await Bench.open(t);
  const ready = new Promise(() => {});
  const settled = Promise.resolve();
  async function prepare(): Promise<void> {
    await settled;
    await ready;
  }
  const reason = await bench.reason(async (cx) => {
    await cx.step(double, 1);
    await prepare();
  });
  assertNames(reason, "at PLACE it waits for something that is no operation", "await ready");
  const slow = join(temporaryFolder(t), "slow.mjs");
  writeFileSync(slow, "await new Promise(() => {});");
  const importing = await bench.reason(async () => await import(slow));
  assertNames(importing, "at PLACE it waits for .* import\\(\\)", "import(slow)");
});

test("a function that continues in the turn of another run is broken, and the other run completes", async (t) => {
  const bench = await Bench.open(t);
  let cached: Promise<string> | undefined;
  const first = await bench.start(async (cx) => {
    cached = cx.wait(go);
    return await cached;
  });
  await bench.holdfast.advance();
  const second = await bench.start(async (cx) => {
    const timer = cx.sleep("1h");
    await cached;
    await cx.step(double, 7);
    await timer;
  });
  await bench.holdfast.advance();
  await first.signal(go, "value");
  assert.equal(await first.result(), "value");
  const log = bench.log.map(({ message }) => message).join("\n");
  assertNames(log, `run ${second.id} is broken: at PLACE it uses cx in the turn of run ${first.id}`, "double, 7");
  assertNames(log, "awaited something at PLACE .* must not share promises", "await cached");
});

test("a wait that has lost Promise.race is named before it takes the signal of the next one", async (t) => {
  const bench = await Bench.open(t);
  const reason = await bench.reason(async (cx) => {
    for (let day = 0; day < 2; day++) await Promise.race([cx.wait(go), cx.sleep("1d")]);
  });
  assertNames(reason, "the wait at PLACE is still open; use the option timeout or cx.race", "Promise.race");
  await bench.result(async (cx) => {
    for (let day = 0; day < 2; day++) await cx.race(cx.wait(go), cx.sleep("1d"));
  });
});

test("a function that blocks is ended and named, and the process goes on", async (t) => {
  const bench = await Bench.open(t);
  const tick = () => process.nextTick(tick);
  const imported = () => nextTick(imported);
  async function spin(): Promise<void> {
    for (;;) await null;
  }
  function compute(): void {
    for (;;) JSON.stringify({});
  }
  const cases: [code: string, call: () => unknown][] = [
    ["for (;;) JSON", compute],
    ["for (;;) await", spin],
    ["process.nextTick(tick)", tick],
    ["nextTick(imported)", imported],
    ["Atomics.wait", () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)],
  ];
  for (const [code, call] of cases) {
    const reason = await bench.reason((cx) => Promise.all([cx.sleep(1), call()]), 100);
    assertNames(reason, "has blocked for 0.1 s at PLACE", code);
  }
  assertNames(await bench.reason(() => delay(1)), "at PLACE it uses a timer", "delay(1)");
});

// The runner of these tests has an async hook, which Node calls for each of the ticks once the loop has ended.
test("a long loop of ticks is named although Node takes long to clean up after it", async (t) => {
  const bench = await Bench.open(t);
  const again = () => process.nextTick(again);
  const reason = await bench.reason((cx) => Promise.all([cx.sleep(1), again()]), 1000);
  assertNames(reason, "has blocked for 1 s at PLACE", "process.nextTick(again)");
});

test("a tick that a blocking function has queued does not continue its loop after the turn", async (t) => {
  const bench = await Bench.open(t);
  const roundsMax = 1000;
  let rounds = 0;
  function round(): void {
    if (++rounds < roundsMax) process.nextTick(round);
  }
  function block(): void {
    process.nextTick(round);
    for (;;) JSON.stringify([]);
  }
  const reason = await bench.reason((cx) => Promise.all([cx.sleep(1), process.nextTick(block)]), 100);
  assertNames(reason, "has blocked for 0.1 s at PLACE", "JSON.stringify([])");
  assert.ok(rounds < roundsMax, "the loop has gone on");
});

test("under vitest the lines are right, and its worker threads get a message instead of the line of a block", async (t) => {
  const vitest = new URL("../node_modules/vitest/vitest.mjs", import.meta.url);
  const cwd = fileURLToPath(new URL("wrong-code", import.meta.url));
  const program = new Program(t, vitest, {
    args: ["run", "--pool=threads", "--root=.", "--no-cache"],
    cwd,
    env: { NO_COLOR: "1" },
  });
  assert.match(await program.succeeded(), /2 passed/);
  assert.match(program.output, /run slow-1 has blocked for .* it runs in a worker thread/);
});
