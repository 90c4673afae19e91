// Tests of TypeScript workers under faults, for `make test-guest-faults`. They need `jepsen` next to HOLDFAST_BIN.
//
// With FAULTS=long they take about ten minutes. SEED chooses the random faults, and STORE keeps the results in a folder.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { after, describe, test } from "node:test";
import { fileURLToPath } from "node:url";
import { buildSync } from "esbuild";

const { FAULTS, HOLDFAST_BIN, SEED = "42", STORE } = process.env;
assert.ok(HOLDFAST_BIN, "HOLDFAST_BIN has to name the program holdfast, with jepsen next to it");
const JEPSEN = join(dirname(HOLDFAST_BIN), "jepsen");
const isLong = FAULTS === "long";

const folder = mkdtempSync(join(tmpdir(), "holdfast-faults-"));
after(() => rmSync(folder, { recursive: true }));

interface Ended {
  status: unknown;
  stdout: string;
  all: string;
  store: string;
}

interface Proof {
  verdict: string;
  leaders: number;
  hosts: number;
  guests: number;
  runs: number;
  doubled: number;
  worker_exits: number;
  judged: { effects: number };
}

/** Returns the command that starts a worker. It is bundled, because each kill would otherwise compile it again. */
function commandOf(worker: string): string {
  const outfile = join(mkdtempSync(join(folder, "worker-")), "worker.mjs");
  const entryPoints = [fileURLToPath(new URL(worker, import.meta.url))];
  buildSync({ entryPoints, outfile, bundle: true, format: "esm", platform: "node" });
  return `'${process.execPath}' '${outfile}'`;
}

function jepsen(name: string, args: string[]): Promise<Ended> {
  const store = join(STORE ?? folder, name);
  mkdirSync(store, { recursive: true });
  return new Promise((resolve) => {
    execFile(JEPSEN, [...args, "--store", store], (error, stdout, stderr) => {
      resolve({ status: error ? error.code : 0, stdout, all: stdout + stderr, store });
    });
  });
}

// A paused worker can wake up in an attempt that another one has replaced. The sink refuses its effect, so it throws.
const REFUSED_ATTEMPT = /a newer attempt at this step has begun.*\n( +at .*\n)+/g;

/** A function that throws is tried again, so its run may still end well. */
function assertNoWorkflowHasThrown(store: string, workers: number): void {
  const logs = readdirSync(join(store, "latest")).filter((name) => /^w.*\.log$/.test(name));
  assert.equal(logs.length, workers);
  for (const log of logs) {
    const text = readFileSync(join(store, "latest", log), "utf8");
    assert.doesNotMatch(text.replace(REFUSED_ATTEMPT, "\n"), /^\s+at /m);
  }
}

async function proveValid(name: string, worker: string, args: string[]): Promise<Proof> {
  const ended = await jepsen(name, ["prove", "--worker", commandOf(worker), ...args, "--json"]);
  assert.equal(ended.status, 0, ended.all);
  const proof: Proof = JSON.parse(ended.stdout);
  assert.equal(proof.verdict, "valid");
  assert.ok(proof.judged.effects >= proof.runs);
  assertNoWorkflowHasThrown(ended.store, 4);
  return proof;
}

// Proofs run one after the other, because clusters that share a busy processor lose their leaders.
describe("a proof", () => {
  test("kills leaders, hosts and guests, and no effect is lost or doubled", async (t) => {
    const proof = isLong
      ? await proveValid("proof", "orders.ts", ["--start", "order=null", "--kills=120"])
      : await proveValid("proof", "../../examples/payments.ts", ["--start", 'pay="{run}"', "--kills=12"]);
    t.diagnostic(JSON.stringify(proof));
    assert.ok(Math.min(proof.leaders, proof.hosts, proof.guests) > 0);
    assert.equal(proof.worker_exits, 0);
  });

  test("finds a step that charges with another key in each attempt", async () => {
    const load = ["--worker", commandOf("orders.ts"), "--start", "careless=null", "--kills=4"];
    const ended = await jepsen("control", ["prove", ...load, "--json"]);
    assert.equal(ended.status, 1, ended.all);
    const proof: Proof = JSON.parse(ended.stdout);
    assert.equal(proof.verdict, "violated");
    assert.ok(proof.doubled > 0, ended.all);
  });

  test("finds no fault with guests that freeze for longer than a lease", { skip: !isLong }, async (t) => {
    // With more kills, one run could lose three workers, and would be quarantined.
    const proof = await proveValid("frozen", "orders.ts", ["--start", "frozen=null", "--kills=2"]);
    t.diagnostic(JSON.stringify(proof));
    // Only a guest that has also lost its host may wake up after the end of a lease, and then has to end.
    assert.ok(proof.worker_exits <= proof.hosts);
  });
});

test("orders survive leaders, hosts and guests that die or freeze at random times", async (t) => {
  const kinds = ["kill-leader", "kill-host", "kill-guest", "pause-worker"];
  const load = ["--worker-cmd", commandOf("orders.ts"), "--start", "order=null", "--workers=3", "--rate=2"];
  const faults = [`--nemesis=${kinds}`, `--require=${kinds.map((kind) => `${kind}>=1`)}`];
  const times = isLong ? ["--duration=4m", "--nemesis-interval=5s"] : ["--duration=12s", "--nemesis-interval=3s"];
  const ended = await jepsen("random", ["run", ...load, ...faults, ...times, `--seed=${SEED}`]);
  assert.equal(ended.status, 0, ended.all);
  t.diagnostic(ended.stdout);
  assertNoWorkflowHasThrown(ended.store, 3);
});
