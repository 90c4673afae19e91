// The judge's worker in TypeScript. It interprets programs as `jepsen/judge/src/interpreter.rs` does.

import { existsSync } from "node:fs";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import {
  type Attempt,
  type Cx,
  entity,
  Fail,
  Found,
  type HandlerCx,
  probe,
  type RetryPolicy,
  type Schema,
  serve,
  signal,
  step,
  TryAgain,
  undo,
  type Workflow,
  workflow,
} from "holdfast";
import { z } from "zod";

interface Op {
  op: string;
  label: number;
  name?: string;
  with?: string[];
  scripts?: Op[][];
}

interface Job {
  label: number;
  stamp: string;
  script: Op[];
  /** Stands for a new field with a default. Code from before its deploy does not write it. */
  note?: string;
}

const input: Schema<Job> = z.object({
  label: z.number(),
  stamp: z.string(),
  script: z.array(z.custom<Op>()),
  note: z.string().default("no note"),
});

interface Account {
  bookings: { label: number; receipts: number[] }[];
}

const CROWD = 1_005;
const VERSION_WITH_BUG = 2;
const go = signal<boolean>("go");

async function callBank(attempt: Attempt, verb: string, label: number, key: string): Promise<number | undefined> {
  const socket = connect(Number(process.env.BANK_PORT), "127.0.0.1");
  const head = JSON.stringify({ verb, label, key, run: attempt.runId });
  socket.write(`{"fence":${attempt.fence},${head.slice(1)}\n`); // JSON.stringify refuses a bigint
  const answer: { answer: string; label?: number } = JSON.parse(await text(socket));
  if (answer.answer === "declined") throw new Fail("DECLINED", "the bank declines");
  if (answer.answer === "error") throw new TryAgain("the bank does not answer");
  return answer.label;
}

async function pay(attempt: Attempt, label: number): Promise<number> {
  const paid = await callBank(attempt, "pay", label, attempt.idempotencyKey);
  if (paid === undefined) throw new Error("only a probe finds nothing");
  return paid;
}

const wire = step("wire", { input }, (job: Job, attempt) => pay(attempt, job.label));
const mail = step("mail", { input }, (job: Job, attempt) => pay(attempt, job.label));
const stand = step("stand", (_number: number, attempt) => {
  if (attempt.number === 1) throw new TryAgain("it is crowded");
});
const refund = undo("refund", wire, async ({ input, key }, attempt) => {
  await callBank(attempt, "refund", input.label, key);
});
const find = probe("find", wire, async ({ input, key }, attempt) => {
  const found = await callBank(attempt, "find", input.label, key);
  return found === undefined ? Found.absent : Found.done(found);
});

const program: Workflow<Job, number[]> = workflow("program", { input }, async (cx, job: Job): Promise<number[]> => {
  const [first, receipts] = cx.folded<[number, number[]]>() ?? [0, []];
  const interpreter = new Interpreter(cx, receipts);
  for (const [position, op] of [...job.script.entries()].slice(first)) {
    if (op.op === "fold") return cx.fold([position + 1, receipts]);
    await interpreter.perform(op);
  }
  return receipts;
});

function accountOf(version: number) {
  return entity("account", {
    version,
    idleTimeout: "1d",
    state: (): Account => ({ bookings: [] }),
    inputs: { book: input, unbook: input },
    handlers: {
      async book(cx, state, job: Job): Promise<string> {
        const interpreter = new Interpreter(cx, []);
        interpreter.handler.isOdd = state.bookings.length % 2 === 1;
        interpreter.handler.hasBug = version === VERSION_WITH_BUG;
        await interpreter.run(job.script);
        state.bookings.push({ label: job.label, receipts: interpreter.receipts });
        return "x".repeat(interpreter.handler.replyBytes);
      },

      async unbook(_cx, state, job: Job): Promise<string> {
        state.bookings.push({ label: -job.label, receipts: [] });
        return "";
      },
    },
  });
}

const account = accountOf(1);

function has(op: Op, flag: string): boolean {
  return op.with?.includes(flag) ?? false;
}

/** The value of an option, if the operation has this flag. */
function when<T>(op: Op, flag: string, value: T): T | undefined {
  return has(op, flag) ? value : undefined;
}

function scriptOf(op: Op, position = 0): Op[] {
  return op.scripts?.[position] ?? [];
}

function retryOf(op: Op): RetryPolicy {
  const maxAttempts = has(op, "at_most_once") ? 1 : 3;
  return { maxAttempts, delay: "1s", factor: 1, jitter: false, onGiveUp: has(op, "pause") ? "pause" : "fail" };
}

class Interpreter {
  readonly cx: Cx;
  readonly receipts: number[];
  /** All branches of a function share it. */
  readonly handler: { isOdd: boolean; hasBug: boolean; replyBytes: number };

  constructor(cx: Cx, receipts: number[], handler = { isOdd: false, hasBug: false, replyBytes: 0 }) {
    this.cx = cx;
    this.handler = handler;
    this.receipts = receipts;
  }

  async run(script: Op[]): Promise<void> {
    for (const op of script) await this.perform(op);
  }

  async perform(op: Op): Promise<void> {
    const { cx } = this;
    const branchOf = (script: Op[]) => (own: Cx) => new Interpreter(own, this.receipts, this.handler).run(script);
    const branches = (op.scripts ?? []).map(branchOf);
    switch (op.op) {
      case "pay":
        this.receipts.push(await this.pay(op));
        break;
      case "map":
        this.receipts.push(...(await this.map(op)));
        break;
      case "child": {
        const retry = when(op, "retry", { maxAttempts: 2, delay: "1s", factor: 1, jitter: false } as const);
        const options = { id: this.ownId(op), timeout: when(op, "timeout", "3s" as const), retry };
        this.receipts.push(...(await cx.child(program, this.job(op), options)));
        break;
      }
      case "detach":
      case "start":
      case "request":
      case "send":
        await this.callOtherRun(op);
        this.receipts.push(op.label);
        break;
      case "undo":
        await this.undo(op);
        break;
      case "catch":
        try {
          await this.run(scriptOf(op));
        } catch (error) {
          if (!(error instanceof Fail)) throw error;
          await this.run(scriptOf(op, 1));
        }
        break;
      case "parallel":
        await cx.branches(branches);
        break;
      case "race":
        await cx.race(...branches);
        break;
      case "crowd": {
        const retry = { delay: "1s", factor: 1, jitter: false } as const;
        const steps = Array.from({ length: CROWD }, (_, number) => (own: Cx) => own.step(stand, number, { retry }));
        await cx.branches([...steps, ...branches]);
        break;
      }
      case "if_odd":
        if (this.handler.isOdd) await this.run(scriptOf(op));
        break;
      case "sleep":
        await cx.sleep("2s");
        break;
      case "signal":
        await cx.wait(go);
        break;
      case "fail":
        throw new Fail("DECIDED", "the program has decided so");
      case "bug":
        if (this.handler.hasBug) throw new TypeError("a deployed bug");
        break;
      case "bad_reply":
        if (this.handler.hasBug) this.handler.replyBytes = 300_000;
    }
  }

  job(op: Op): Job {
    const job = { label: op.label, stamp: has(op, "stamp") ? this.cx.uuid() : "", script: scriptOf(op) };
    return this.cx.unchecked(() => existsSync(process.env.NOTE_FILE ?? "")) ? { ...job, note: "no note" } : job;
  }

  idInPlay(name: string | undefined): string {
    return `${this.cx.runId.split("-")[0]}-${name}`;
  }

  ownId(op: Op): string | undefined {
    return when(op, "own_id", `${this.cx.runId}~c${op.label}`);
  }

  async pay(op: Op): Promise<number> {
    const { cx } = this;
    const options = {
      retry: retryOf(op),
      atMostOnce: when(op, "at_most_once", true),
      keyName: when(op, "key_name", op.label),
    };
    if (has(op, "inline")) {
      cx.setAttribute("note", op.label);
      return await cx.run("note", (attempt) => pay(attempt, op.label), options);
    }
    const helpers = { undo: when(op, "undo", refund), reconcile: when(op, "probe", find) };
    return await cx.step(op.name === "wire" ? wire : mail, this.job(op), { ...options, ...helpers });
  }

  async map(op: Op): Promise<number[]> {
    const { stamp } = this.job(op);
    const items = scriptOf(op).map((item): Job => ({ ...this.job(item), stamp }));
    const [first = op] = scriptOf(op);
    return await this.cx.map(op.name === "wire" ? wire : mail, items, {
      maxInFlight: 2,
      retry: retryOf(first),
      undo: when(first, "undo", refund),
      atMostOnce: when(first, "at_most_once", true),
    });
  }

  async callOtherRun(op: Op): Promise<void> {
    const { cx } = this;
    const { book, unbook } = account.handlers;
    const job = this.job(op);
    const keyName = when(op, "key_name", op.label);
    if (op.op === "detach") {
      await cx.detach(program, job, { id: this.ownId(op) });
    } else if (op.op === "start") {
      (cx as HandlerCx).start(program, this.idInPlay(`r${op.label}`), job);
    } else if (op.op === "send") {
      cx.send(this.idInPlay(op.name), book, job, { keyName });
    } else {
      const options = { keyName, undo: when(op, "undo", unbook), timeout: when(op, "timeout", "3s" as const) };
      await cx.request(this.idInPlay(op.name), book, job, options);
    }
  }

  async undo(op: Op): Promise<void> {
    const mark = await this.cx.mark();
    const first = this.receipts.length;
    await this.run(scriptOf(op));
    await this.cx.undoTo(mark);
    this.receipts.push(...this.receipts.splice(first).map((receipt) => -Math.abs(receipt)));
  }
}

await serve({
  queue: "judge",
  workflows: [program, account, accountOf(2), accountOf(3)],
  steps: [wire, mail, refund, find, stand],
});
