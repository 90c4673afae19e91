// Real nodes for tests: `holdfast dev` on a free port, a cluster of three, and a folder on which a client starts one.

import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { promisify } from "node:util";
import { Client, type ClientOptions, startWorker, type Worker, type WorkerOptions } from "holdfast";
import { until, WAIT_MS_MAX } from "./until.ts";

export { until };

const HOLDFAST = process.env.HOLDFAST_BIN ?? "holdfast";

/** The context of a test, or `{ after }` of `node:test` for a node that all tests of a file share. */
export interface Owner {
  after(cleanUp: () => Promise<unknown>): void;
}

/** Returns the first of three free ports. They are below those that the system gives to outgoing connections. */
export async function freePorts(): Promise<number> {
  for (;;) {
    const first = 27_100 + 10 * Math.floor(Math.random() * 490);
    if (!(await claim(first + 9))) continue;
    if ((await Promise.all([first, first + 1, first + 2].map(isFree))).every(Boolean)) return first;
  }
}

/** Keeps other test processes from choosing the same ports before a node listens on them. */
function claim(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer().on("error", () => resolve(false));
    server.listen(port, "127.0.0.1", () => resolve(true)).unref();
  });
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer().on("error", () => resolve(false));
    server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
  });
}

function isListening(port: number): Promise<boolean> {
  const socket = connect(port, "127.0.0.1");
  return once(socket, "connect")
    .then(() => true)
    .catch(() => false)
    .finally(() => socket.destroy());
}

/** Returns the process IDs of the hosts that a process has started, and that still run. */
export function hostsOf(pid = process.pid): number[] {
  if (!existsSync("/proc/self/stat")) throw new Error("this test needs the /proc of Linux");
  return readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .filter((name) => new RegExp(`\\(holdfast-host\\) [^Z] ${pid} `).test(statOf(name)))
    .map(Number);
}

function statOf(pid: string): string {
  try {
    return readFileSync(`/proc/${pid}/stat`, "utf8");
  } catch {
    return ""; // the process has ended in the meantime
  }
}

/** A node with the clients and workers that use it. All of them end with the owner, the workers first. */
export class TestNode {
  /** What a client takes as `endpoints`. */
  readonly endpoint: string;
  /** A temporary folder for the files of the test. The node has its data in the subfolder `data`. */
  readonly folder: string;
  /** The variables with which a program reaches the node. */
  readonly env: { HOLDFAST_ENDPOINTS: string; HOLDFAST_FOLDER_IDLE: string };
  readonly client: Client;
  readonly #cleanUps: (() => unknown)[] = [];
  readonly #members = new Map<string, ChildProcess>();

  /** Starts `holdfast dev`. `env` has further settings for it. */
  static async start(owner: Owner, env: NodeJS.ProcessEnv = {}, chosenPort?: number): Promise<TestNode> {
    const [folder, port] = [await temporaryFolder(), chosenPort ?? (await freePorts())];
    const node = new TestNode(owner, `127.0.0.1:${port}`, folder);
    const ready = join(folder, "ready");
    const args = ["dev", "--port", String(port), "--data", join(folder, "data"), "--ready-file", ready];
    const server = spawn(HOLDFAST, args, { env: { ...process.env, ...env }, stdio: ["ignore", "ignore", "pipe"] });
    let log = "";
    server.stderr.on("data", (part) => {
      log += part;
    });
    const ended = once(server, "close");
    node.#cleanUps.push(() => server.kill("SIGKILL") && ended);
    await Promise.race([ended, until(() => existsSync(ready) || server.exitCode !== null)]);
    if (!existsSync(ready)) throw new Error(`the node has not started:\n${log}`);
    return node;
  }

  /** Starts `holdfast serve` three times, and forms a cluster. */
  static async startThree(owner: Owner): Promise<TestNode> {
    const ports = [await freePorts(), await freePorts(), await freePorts()];
    const cluster = new TestNode(owner, ports.map((port) => `127.0.0.1:${port}`).join(), await temporaryFolder());
    await Promise.all(ports.map((port, index) => cluster.#startMember(String(index + 1), port)));
    await cluster.command(["cluster", "init", "--peers", ports.map((port) => `127.0.0.1:${port + 1}`).join()]);
    return cluster;
  }

  /** Names a folder as the endpoint. The first call starts a node, which ends by itself when the folder is deleted. */
  static async inFolder(owner: Owner): Promise<TestNode> {
    const folder = await temporaryFolder();
    return new TestNode(owner, `file:${join(folder, "data")}`, folder);
  }

  private constructor(owner: Owner, endpoint: string, folder: string) {
    this.endpoint = endpoint;
    this.folder = folder;
    this.env = { HOLDFAST_ENDPOINTS: endpoint, HOLDFAST_FOLDER_IDLE: "5s" };
    this.client = new Client({ endpoints: endpoint });
    owner.after(async () => {
      for (const cleanUp of this.#cleanUps.reverse()) await cleanUp();
      await this.client.close();
      await rm(folder, { recursive: true, force: true, maxRetries: 5 });
    });
  }

  async #startMember(id: string, port: number): Promise<void> {
    const addresses = ["api", "peer", "admin"].map((name, nth) => `--${name}=127.0.0.1:${port + nth}`);
    const options = [`--node-id=${id}`, `--data=${join(this.folder, id)}`, "--set=disk.soft=0", "--set=disk.hard=0"];
    const server = spawn(HOLDFAST, ["serve", ...options, ...addresses], { stdio: ["ignore", "ignore", "pipe"] });
    const log = text(server.stderr);
    this.#members.set(id, server);
    this.#cleanUps.push(() => server.kill("SIGKILL") && log);
    await until(async () => server.exitCode !== null || (await isListening(port)));
    if (server.exitCode !== null) throw new Error(`node ${id} has not started:\n${await log}`);
  }

  /** Kills the leader of a cluster of `startThree`. */
  async killLeader(): Promise<void> {
    const status = async () => JSON.parse(await this.command(["cluster", "status", "-o", "json"]));
    const id = await until(async () => (await status()).groups[0].leader);
    const leader = this.#members.get(id) as ChildProcess;
    leader.kill("SIGKILL");
    await once(leader, "close");
  }

  /** Returns a further client. */
  connect(options: ClientOptions = {}): Client {
    const client = new Client({ endpoints: this.endpoint, ...options });
    this.#cleanUps.push(() => client.close());
    return client;
  }

  /** Starts a worker in the process of the test. In a file with a shared node, stop it at the end of the test. */
  async serve(options: Omit<WorkerOptions, "queue"> & { queue?: string }): Promise<Worker> {
    const worker = await startWorker({ queue: "test", client: this.client, ...options });
    // The second call stops the steps that still run.
    this.#cleanUps.push(() => Promise.allSettled([worker.stop(), worker.stop()]));
    return worker;
  }

  /** Runs a command of `holdfast`, and returns its standard output. It throws unless the exit code is 0. */
  async command(args: string[], env: NodeJS.ProcessEnv = {}): Promise<string> {
    const options = { env: { ...process.env, ...this.env, ...env }, timeout: WAIT_MS_MAX };
    return (await promisify(execFile)(HOLDFAST, args, options)).stdout;
  }

  /** Creates an API key. The first one has to be an admin's, and each later one needs that as `adminKey`. */
  async createKey(role: string, adminKey?: string): Promise<string> {
    const output = await this.command(["key", "create", role, "--role", role], { HOLDFAST_KEY: adminKey });
    return /hf_\w+/.exec(output)?.[0] as string;
  }
}

function temporaryFolder(): Promise<string> {
  return mkdtemp(join(tmpdir(), "holdfast-test-"));
}
