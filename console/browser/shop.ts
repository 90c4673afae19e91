/** Three empty nodes for the tests of one file, with workers of `client/examples/checkout.rs` whose steps fail on request. */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from '@playwright/test';
import type { Run, Status } from '../src/api/types';
import { call } from './api';
import { PROGRAM } from './cluster';

const WORKER = join(process.env.HOLDFAST_EXAMPLES ?? join(dirname(PROGRAM), 'examples'), 'checkout');
const HOST = join(dirname(PROGRAM), 'holdfast-host');
const TRIPS = fileURLToPath(new URL('trips.py', import.meta.url));
const BOOKS = fileURLToPath(new URL('books.py', import.meta.url));
const STORE = fileURLToPath(new URL('store.py', import.meta.url));
const DESK = fileURLToPath(new URL('desk.py', import.meta.url));
const PYTHON_PACKAGE = fileURLToPath(new URL('../../python', import.meta.url));
const PYTHON_VARIABLES = { PYTHONPATH: PYTHON_PACKAGE, HOLDFAST_HOST: HOST };
/** Nine replicas on a busy machine would otherwise elect new leaders all the time. */
const PATIENT_ELECTIONS = ['--set', 'raft.profile=wan'];
const PATIENCE = { timeout: 30_000 };

export interface Cart {
  customer: string;
  lines: { sku: string; units: number }[];
  delivery: 'Standard' | 'Express';
  review: boolean;
  note?: string;
}

/** What a step of `desk.py` does next. */
export type Cue = { emit: unknown[]; times?: number } | 'fail' | 'return';

interface Options {
  partitions?: number;
  /** More settings for the node with this ID, such as `node.site=berlin`. */
  settingsOf?: (node: string) => string[];
}

export class Shop {
  /** The address of the first node. */
  api = '';
  /** The key of an admin, if the cluster has keys. */
  key: string | undefined;
  readonly nodes: { api: string; process: ChildProcess }[] = [];
  private workers: ChildProcess[] = [];
  private folder = '';
  private cues = 0;

  async open({ partitions = 1, settingsOf }: Options = {}) {
    this.folder = mkdtempSync(join(tmpdir(), 'holdfast-console-'));
    const free = await freeAddresses(9);
    const peers: string[] = [];
    for (const id of ['1', '2', '3']) {
      const [api = '', peer = '', admin = ''] = free.splice(0, 3);
      const options = ['--node-id', id, '--data', join(this.folder, id), '--api', api, '--peer', peer];
      const marks = ['--set', 'disk.soft=0', '--set', 'disk.hard=0'];
      const timing = partitions > 1 ? PATIENT_ELECTIONS : [];
      const settings = settingsOf?.(id).flatMap((setting) => ['--set', setting]) ?? [];
      const process = spawn(
        PROGRAM,
        ['serve', ...options, '--admin', admin, ...marks, ...timing, ...settings],
        {
          stdio: 'ignore',
        },
      );
      this.nodes.push({ api: `http://${api}`, process });
      peers.push(peer);
    }
    this.api = this.nodes[0]?.api ?? '';
    await expect(() => Promise.all(this.nodes.map(({ api }) => fetch(api)))).toPass(PATIENCE);
    await this.holdfast('cluster', 'init', '--peers', peers.join(','), '--partitions', String(partitions));
  }

  /** Sets a place for backups, with a space in its name, and makes one. A cluster without any has a warning. */
  async backUp() {
    await this.holdfast('cluster', 'set', `backup.to=${join(this.folder, 'our backups')}`);
    // The cluster may have begun one by itself, and refuses a second one meanwhile.
    await expect(() => this.holdfast('backup', 'create')).toPass(PATIENCE);
  }

  /** Returns a new key with this role. The first one is for an admin, and the cluster then refuses calls without a key. */
  async addKey(role: 'admin' | 'viewer'): Promise<string> {
    const key = `hf_${randomBytes(32).toString('hex')}`;
    const request = { name: role, role, key };
    await expect(() => call(this.api, '/keys', request, this.key)).toPass(PATIENCE);
    this.key ??= key;
    return key;
  }

  async close() {
    await Promise.all([...this.workers, ...this.nodes.map(({ process }) => process)].map(kill));
    rmSync(this.folder, { recursive: true, force: true });
  }

  /** Runs the command line against this cluster, and returns its output. */
  async holdfast(...command: string[]): Promise<string> {
    return (await promisify(execFile)(PROGRAM, command, { env: this.environment() })).stdout;
  }

  /** Starts a worker with these versions of `checkout`, and returns once the cluster knows it. */
  async startWorker(...versions: ('1' | '2' | '2-as-1')[]) {
    await this.addWorker(WORKER, [this.folder, ...versions]);
  }

  /** Starts the worker of `trips.py`, and returns once the cluster knows it. */
  async startTripWorker() {
    await this.addWorker('python3', ['-B', TRIPS], PYTHON_VARIABLES);
  }

  /** Starts the worker of `desk.py`, and returns once the cluster knows it. */
  async startDeskWorker() {
    await this.addWorker('python3', ['-B', DESK, this.folder], PYTHON_VARIABLES);
  }

  /** Starts the worker of `books.py`, and returns once the cluster knows it. */
  async startBookWorker(capacity?: number) {
    const options = capacity ? [String(capacity)] : [];
    await this.addWorker('python3', ['-B', BOOKS, ...options], PYTHON_VARIABLES);
  }

  /** Replaces all workers by one of `store.py`, and returns once the cluster knows it. */
  async deployStore(build: string, code: 'good' | 'bad') {
    await this.stopWorkers();
    await this.addWorker('python3', ['-B', STORE, code], { ...PYTHON_VARIABLES, HOLDFAST_BUILD: build });
  }

  private async addWorker(program: string, options: string[], variables = {}) {
    const ids = async () => (await this.holdfast('worker', 'list', '-o', 'id')).split('\n');
    // The command fails while a partition has no leader yet.
    let before: string[] = [];
    await expect(async () => {
      before = await ids();
    }).toPass(PATIENCE);
    this.workers.push(
      spawn(program, options, { env: { ...this.environment(), ...variables }, stdio: 'ignore' }),
    );
    await expect(async () =>
      expect((await ids()).some((id) => id && !before.includes(id))).toBe(true),
    ).toPass(PATIENCE);
  }

  /** Lets the workers hand their runs back and end. */
  async stopWorkers() {
    const stopping = this.workers.splice(0);
    await Promise.all(stopping.map((worker) => worker.kill('SIGTERM') && once(worker, 'exit')));
  }

  /** Makes each attempt of the step fail. With a code, the step is not retried. */
  breakStep(step: string, message: string, code?: string) {
    const draft = join(this.folder, 'draft');
    writeFileSync(draft, code ? `${code}\n${message}` : message);
    renameSync(draft, join(this.folder, step));
  }

  mendStep(step: string) {
    rmSync(join(this.folder, step), { force: true });
  }

  /** Lets the step of this run of `desk.py` do these things, in this order. */
  cue(id: string, ...cues: Cue[]) {
    for (const cue of cues) {
      const draft = join(this.folder, 'draft');
      writeFileSync(draft, JSON.stringify(cue));
      renameSync(draft, join(this.folder, `${id}.${String(this.cues++).padStart(6, '0')}`));
    }
  }

  /** Starts a workflow of `desk.py`. */
  async startAtDesk(workflow: 'basket' | 'story' | 'tally', id: string) {
    await call(this.api, '/runs', { workflow, id, input: id }, this.key);
  }

  /** Starts a checkout, with its customer as an attribute. */
  async start(id: string, changes: Partial<Cart> = {}) {
    const lines = [{ sku: 'widget', units: 1 }];
    const input: Cart = { customer: 'ada', lines, delivery: 'Standard', review: false, ...changes };
    await call(
      this.api,
      '/runs',
      {
        workflow: 'checkout',
        id,
        input,
        attributes: { customer: input.customer },
      },
      this.key,
    );
  }

  run(id: string): Promise<Run> {
    return call(this.api, `/runs/${encodeURIComponent(id)}`, undefined, this.key);
  }

  /** Waits until the run has this status. */
  async expectStatus(id: string, status: Status) {
    await expect.poll(async () => (await this.run(id)).status, PATIENCE).toBe(status);
  }

  private environment() {
    const endpoints = this.nodes.map(({ api }) => new URL(api).host).join(',');
    return { ...process.env, HOLDFAST_ENDPOINTS: endpoints, HOLDFAST_KEY: this.key };
  }
}

/** A shop that is open while the tests of the calling file or group run. */
export function useShop(options?: Options): Shop {
  const shop = new Shop();
  test.beforeAll(() => shop.open(options));
  test.afterAll(() => shop.close());
  return shop;
}

async function freeAddresses(count: number): Promise<string[]> {
  const servers = Array.from({ length: count }, () => createServer().listen(0, '127.0.0.1'));
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const addresses = servers.map((server) => `127.0.0.1:${(server.address() as AddressInfo).port}`);
  await Promise.all(servers.map((server) => once(server.close(), 'close')));
  return addresses;
}

async function kill(child: ChildProcess) {
  if (child.kill('SIGKILL')) await once(child, 'exit');
}
