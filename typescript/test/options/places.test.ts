// Each option is applied or reported, at each place that takes it. `Rows` does not compile unless each option has a row.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, mock, test } from "node:test";
import * as hf from "holdfast";
import {
  type ReplayOptions,
  replay,
  type TestClusterOptions,
  type TestWorkerOptions,
  testCluster,
} from "holdfast/testing";
import { z } from "zod";

/**
 * A value, and what the messages to the host, the log or the error contain only with it. An option that needs more than
 * one call to show its effect names the file with its test instead.
 */
type Row<Value> = [value: Value, effect: string] | { testedIn: string };
type Rows<Options> = { [Name in keyof Options]-?: Row<Options[Name]> };
type Use<Options> = (options: Options) => unknown;

const holdfast = await testCluster({ after });
const calls = mock.method(Object.getPrototypeOf(holdfast.pipe), "call").mock;
const answers = mock.method(holdfast.pipe, "answer").mock;
const reports: string[] = [];
hf.setLogger(({ message }) => reports.push(message));

/** Returns all that a use of options has caused, without quotation marks. */
async function observe(use: () => unknown): Promise<string> {
  for (const spy of [calls, answers]) spy.resetCalls();
  reports.length = 0;
  try {
    await use();
  } catch (error) {
    reports.push(String(error));
  }
  const messages = [...calls.calls, ...answers.calls].map((call) => call.arguments);
  return JSON.stringify([messages, reports]).replace(/\\*"/g, "");
}

function place<Options>(name: string, use: Use<Options>, rows: Rows<NoInfer<Options>>): void {
  test(`each option is applied or reported: ${name}`, async () => {
    const plain = await observe(() => use({} as Options));
    for (const [option, row] of Object.entries<Row<unknown>>({ ...rows, typo: [1, "has no option typo"] })) {
      if ("testedIn" in row) {
        assert.ok(readFileSync(new URL(`../${row.testedIn}`, import.meta.url)).includes(option), option);
        continue;
      }
      const [value, effect] = row;
      const seen = await observe(() => use({ [option]: value } as Options));
      assert.ok(seen.includes(effect) && !plain.includes(effect), `${option} does not cause ${effect}: ${seen}`);
      assert.doesNotMatch(seen, /unknown field|invalid type/);
    }
  });
}

const go = hf.signal("go", z.boolean());
const add = hf.request("add");
const text = hf.stream("text");
const pay = hf.step<unknown, unknown>("pay", () => 1);
const other = hf.step<unknown, never>("other" as never);
const idle = hf.workflow<unknown, unknown>("idle", (cx) => cx.wait(go));
const COUNTER = {
  state: () => ({ count: 0 }),
  handlers: { add: (_cx: hf.Cx, _state: object, _input: unknown): unknown => 1 },
};
const counter = hf.entity("counter", COUNTER);
const picky = z.unknown().refine(() => false, "the schema was used");
const TIME = new Date(7000);

type Code = (cx: hf.Cx, name: string) => unknown;
const codes = new Map<string, Code>();

/** Skips code that has broken the function, because a quarantine would take a second. */
async function tryOut(cx: hf.Cx): Promise<void> {
  const hasBroken = answers.calls.some(({ arguments: [, answer] }) => answer && "error" in answer);
  if (!hasBroken) await codes.get(cx.runId)?.(cx, cx.runId);
}

const trying = hf.workflow("trying", tryOut);
await holdfast.serve({ workflows: [trying, idle, counter], steps: [pay] });
const run = await holdfast.start(idle, "idle-1", null);

/** Runs code in a workflow. It gets a new name for a step, which its worker has registered if there are options for it. */
async function inWorkflow(code: Code, registered?: hf.StepOptions): Promise<void> {
  const name = `run-${codes.size}`;
  codes.set(name, code);
  const workflow = registered ? hf.workflow(name, tryOut) : trying;
  if (registered)
    await holdfast.serve({ queue: name, workflows: [workflow], steps: [pay, hf.step(name, registered, () => {})] });
  const run = await holdfast.start(workflow, name);
  await holdfast.advance();
  await run.terminate();
}

function operation<Options>(
  name: string,
  code: (cx: hf.Cx, options: Options, name: string) => unknown,
  rows: Rows<Options>,
): void {
  place(name, (options: Options) => inWorkflow((cx, name) => code(cx, options, name)), rows);
}

function reported<Table extends object>(rows: Table): Table {
  return Object.fromEntries(Object.entries(rows).map(([name, [value]]) => [name, [value, `option ${name}`]])) as Table;
}

const timeout: Row<hf.Duration> = [7000, "timeout_ms:7000"];
const keyName: Row<string> = ["x", "key_name:x"];
const schema: Row<hf.Schema> = [picky, "the schema was used"];
const signal: Row<AbortSignal> = [AbortSignal.abort("the signal was used"), "the signal was used"];
const ATTEMPT: Rows<hf.AttemptOptions> = { retry: ["never", "never:true"], timeout, limit: ["x", "limits:[x]"] };
const SINGLE: Rows<Omit<hf.StepOptions, keyof hf.AttemptOptions>> = {
  heartbeat: [7000, "heartbeat_ms:7000"],
  queue: ["x", "queue:x"],
  movable: [true, "movable:true"],
  atMostOnce: [true, "at_most_once:true"],
};
const STEP: Rows<hf.StepOptions> = { ...ATTEMPT, ...SINGLE };
const CALL: Rows<hf.CallOptions<unknown, unknown>> = {
  ...STEP,
  undo: [other, "undo:other"],
  reconcile: [other, "reconcile:other"],
  keyName,
};

const declare = (name: string, options: hf.StepOptions) => hf.step(name, options) as typeof other;
const USES_OF_STEPS: [string, (cx: hf.Cx, step: typeof other) => unknown, Rows<hf.StepOptions>][] = [
  ["a step", (cx, step) => cx.step(step, 1), STEP],
  ["the step of a map", (cx, step) => cx.map(step, [1]), STEP],
];
for (const [what, use, rows] of USES_OF_STEPS) {
  operation<hf.StepOptions>(`the declaration of ${what}`, (cx, o, name) => use(cx, declare(name, o)), rows);
  place<hf.StepOptions>(`the code of ${what}`, (o) => inWorkflow((cx, name) => use(cx, declare(name, {})), o), {
    ...rows,
    queue: reported(STEP).queue,
  });
}

const ROLES: Record<string, (cx: hf.Cx, step: typeof other) => unknown> = {
  "an undo": (cx, undo) => cx.step(pay, 1, { undo }),
  "a probe": (cx, reconcile) => cx.run("work", () => 1, { reconcile }),
  "the undo of cx.addUndo": (cx, undo) => cx.addUndo(undo, 1),
};
for (const [role, use] of Object.entries(ROLES)) {
  test(`each option is reported: the declaration and the code of ${role}`, async () => {
    const all = Object.fromEntries(Object.entries(STEP).map(([name, row]) => [name, (row as unknown[])[0]]));
    const declared = await observe(() => inWorkflow((cx, name) => use(cx, declare(name, all))));
    const registered = await observe(() => inWorkflow((cx, name) => use(cx, declare(name, {})), all));
    for (const seen of [declared, registered]) assert.deepEqual(seen.match(/(?<=the option )\w+/g), Object.keys(STEP));
  });
}

test("a step passes the limits of its declaration and of its code", async () => {
  const seen = await observe(() =>
    inWorkflow((cx, name) => cx.step(hf.step(name, { limit: "x" })), { limit: ["x", "y"] }),
  );
  assert.match(seen, /limits:\[x,y\]/);
});

operation<hf.CallOptions<unknown, unknown>>("cx.step", (cx, o) => cx.step(pay, 1, o), CALL);
const { queue: _queue, movable: _movable, ...INLINE } = CALL;
operation<hf.RunOptions<unknown, unknown>>("cx.run", (cx, o) => cx.run<unknown, unknown>("work", () => 1, o), {
  ...INLINE,
  input: ["x", "input:x"],
  output: schema,
});
operation<hf.RetryPolicy>("a retry policy", (cx, retry) => cx.step(pay, 1, { retry }), {
  maxAttempts: [7, "max_attempts:7"],
  delay: [7000, "delay_ms:7000"],
  factor: [7, "factor:7"],
  cap: [7000, "cap_ms:7000"],
  jitter: [false, "without_jitter:true"],
  giveUpAfter: [7000, "give_up_after_ms:7000"],
  onGiveUp: ["fail", "then:fail"],
});
for (const method of ["map", "mapSettled"] as const) {
  const { keyName: _keyName, ...ITEM } = CALL;
  operation<hf.ItemOptions<unknown, unknown>>(`cx.${method}`, (cx, o) => cx[method](pay, [1], o), {
    ...ITEM,
    maxInFlight: [7, "max_in_flight:7"],
    enough: [1, "enough:1"],
    tolerate: [1, "tolerate:1"],
  });
}
for (const method of ["branches", "branchesSettled"] as const) {
  const row = { testedIn: "sdk-cases/script.ts" };
  operation<hf.BranchOptions>(`cx.${method}`, (cx, o) => cx[method]([], o), {
    maxInFlight: row,
    enough: row,
    tolerate: row,
  });
}
const RECEIVE: Rows<hf.ReceiveOptions> = { timeout, alongside: { testedIn: "options/rules.test.ts" } };
operation<hf.ReceiveOptions>("cx.receive", (cx, o) => cx.receive(add, o), RECEIVE);
for (const method of ["wait", "openWait"] as const) {
  operation<hf.WaitOptions>(`cx.${method}`, (cx, o) => cx[method](go, o), {
    ...RECEIVE,
    ask: ["x", "ask:x"],
    fallible: [true, "fallible:true"],
    heartbeat: SINGLE.heartbeat,
  });
}
const DETACH: Rows<hf.DetachOptions> = { id: ["x", "id:x"], timeout };
operation<hf.DetachOptions>("cx.detach", (cx, o) => cx.detach(idle, 1, o), DETACH);
operation<hf.ChildOptions>("cx.child", (cx, o) => cx.child(idle, 1, o), { ...DETACH, retry: ATTEMPT.retry });
const DELIVERY: Rows<hf.DeliveryOptions> = { keyName, start: [idle, "workflow:idle"] };
operation<hf.CxRequestOptions<void>>("cx.request", (cx, o) => cx.request(run.id, add, undefined, o), {
  ...DELIVERY,
  timeout,
  undo: [add, "undo:add"],
});
operation<hf.CxSendOptions>("cx.send", (cx, o) => cx.send(run.id, add, undefined, o), {
  ...DELIVERY,
  delay: [7000, "delay_ms:7000"],
});
operation<hf.FoldOptions>("cx.fold", (cx, o) => cx.folded() ?? cx.fold(1, o), { upgrade: [true, "upgrade:true"] });

const serve = (options: TestWorkerOptions) => holdfast.serve({ queue: "spare", steps: [pay], ...options });
const SCHEMAS: Rows<hf.Schemas<unknown, unknown>> = { input: schema, output: { testedIn: "values-in-runs.test.ts" } };
operation<hf.Schemas<unknown, unknown>>("the schemas of a step", (cx, o) => cx.step(hf.step("pay", o), 1), SCHEMAS);
place<hf.WorkflowOptions<unknown, unknown>>(
  "a workflow",
  async (o) => {
    const defined = hf.workflow("defined", o, async () => 1);
    await serve({ workflows: [defined] });
    await holdfast.start(defined, "defined-1", 1);
  },
  { ...SCHEMAS, version: [7, "version:7"] },
);
place<Partial<hf.EntityDefinition<unknown, object, object, unknown, unknown>>>(
  "an entity",
  (o) => serve({ workflows: [hf.entity("kept", { ...COUNTER, ...(o as object) })] }),
  {
    version: [7, "version:7"],
    idleTimeout: [7000, "idle_timeout_ms:7000"],
    rememberIds: [7000, "remember_ids_ms:7000"],
    handlers: [{ x: () => {} }, "handlers:[x]"],
    schema,
    state: { testedIn: "entity-state.test.ts" },
    migrate: { testedIn: "entity-state.test.ts" },
    dropped: { testedIn: "entity-state.test.ts" },
    inputs: { testedIn: "entities.test.ts" },
    replies: { testedIn: "options/rules.test.ts" },
  },
);
const WORKER: Rows<TestWorkerOptions> = {
  queue: ["y", "queue:y"],
  workflows: [[hf.workflow("x", tryOut)], "name:x"],
  steps: [[hf.step("x", () => {})], "steps:{x"],
  name: ["x", "name:x"],
  build: ["x", "build:x"],
  capacity: [7, "capacity:7"],
  slots: [7, "slots:7"],
  grace: [7000, "grace_ms:7000"],
  limits: [{ y: { rate: 7 } }, "y:{rate:7"],
  frozenAfter: [7000, "option frozenAfter"],
  aroundAttempt: { testedIn: "steps.test.ts" },
  blockedAfter: { testedIn: "wrong-code.test.ts" },
};
place<TestWorkerOptions>("the worker of a test", serve, WORKER);
// Its other settings take the same way as in a test. With this client, it ends once it has read its options.
place<Omit<hf.WorkerOptions, Exclude<keyof TestWorkerOptions, "frozenAfter">>>(
  "a worker",
  (o) => hf.startWorker({ queue: "spare", steps: [pay], client: holdfast, ...o }),
  {
    client: { testedIn: "client-node.test.ts" },
    ifStuck: { testedIn: "processes.test.ts" },
    frozenAfter: { testedIn: "processes.test.ts" },
  },
);
const LIMIT: Rows<hf.Limit> = {
  rate: [7, "rate:7"],
  per: [7000, "per_ms:7000"],
  burst: [7, "burst:7"],
  concurrency: [7, "concurrency:7"],
  wholeCluster: [true, "whole_cluster:true"],
};
place<hf.Limit>("a rate limit", (o) => serve({ limits: { y: { rate: 1, ...o } } }), LIMIT);
place<hf.Limit>("a concurrency limit", (o) => serve({ limits: { y: { concurrency: 1, ...o } } }), {
  ...LIMIT,
  per: [7000, "needs a rate"],
  burst: [7, "needs a rate"],
});

const ENTITY: Rows<hf.EntityRunOptions> = {
  attributes: [{ x: 7 }, "attributes:{x:7}"],
  priority: [7, "priority:7"],
  tenant: ["x", "tenant:x"],
  traceparent: ["x", "traceparent:x"],
};
const { traceparent, ...ORDERING } = ENTITY;
const RUN: Rows<hf.RunSettings> = { ...ORDERING, timeout, serialKey: ["x", "serial_key:x"] };
const START: Rows<hf.EntityOptions> = { ...RUN, traceparent, ifEnded: ["reject", "if_ended:reject"] };
const HANDLE: Rows<hf.HandleOptions> = { request: ["x", "request:x"] };
place<hf.StartOptions>("client.start", (o) => holdfast.start(idle, "idle-2", 1, o), {
  ...START,
  ...HANDLE,
  at: [TIME, "at_ms:7000"],
  withSignal: [[go, true], "name:go"],
  signalId: ["x", "signal_id:x"],
  overlap: ["skip", "overlap needs the option serialKey"],
});
const maxWait: Row<hf.Duration> = [7000, "max_wait_ms:7000"];
place<Partial<hf.DebounceOptions>>(
  "a debounced start",
  (o) => holdfast.start(idle, "k~1", 1, { serialKey: "k", overlap: { debounce: "1s", maxWait: "1m", ...o } }),
  { debounce: [7000, "quiet_ms:7000"], maxWait },
);
place<Partial<hf.CollectOptions>>(
  "client.collect",
  (o) =>
    holdfast.collect(hf.workflow<number[]>("idle"), "k~2", 1, { serialKey: "k", maxItems: 9, maxWait: "1m", ...o }),
  { ...RUN, serialKey: ["x", "serial_key:x"], traceparent, maxItems: [7, "max_items:7"], maxWait },
);
place<hf.EntityOptions>(
  "client.entity for a workflow",
  (o) => holdfast.entity(idle, run.id, 1, o).sendRequest(add),
  START,
);
place<hf.EntityRunOptions>("client.entity", (o) => holdfast.entity(counter, "counter-1", o).sendRequest(add), ENTITY);
place<hf.HandleOptions>("client.run", (o) => holdfast.run("none", o).cancel(), HANDLE);
place<hf.HandleOptions>("client.schedule", (o) => holdfast.schedule("daily", o).trigger(), HANDLE);
const SCHEDULE: Rows<hf.ScheduleOptions> = {
  ...RUN,
  cron: ["x", "cron:x"],
  every: [7000, "every_ms:7000"],
  starting: ["x", "starting:x"],
  zone: ["x", "zone:x"],
  overlap: ["queue", "overlap:queue"],
  catchUp: [7000, "catch_up_ms:7000"],
  jitter: [7000, "jitter_ms:7000"],
  inputIsTemplate: [true, "input_is_template:true"],
};
place<hf.ScheduleOptions>("client.createSchedule", (o) => holdfast.createSchedule(idle, "daily", 1, o), SCHEDULE);
place<hf.ScheduleChanges>("schedule.update", (o) => holdfast.schedule("daily").update({ input: 1, ...o }), {
  ...SCHEDULE,
  input: [7, "input:7"],
});
const FILTER: Rows<hf.RunFilter> = {
  limit: [7, "limit:7"],
  status: ["paused", "status:[paused]"],
  workflow: [idle, "workflow:idle"],
  version: [7, "version:7"],
  parent: ["x", "parent:x"],
  tenant: [7, "tenant:7"],
  attributes: RUN.attributes,
  retrying: [true, "retrying:true"],
  losses: [true, "losses:true"],
  step: ["x", "step:x"],
  code: ["x", "code:x"],
  cause: ["x", "cause:x"],
  text: ["x", "text:x"],
  startedAfter: [TIME, "started_after:7000"],
  startedBefore: [TIME, "started_before:7000"],
  endedAfter: [TIME, "ended_after:7000"],
  endedBefore: [TIME, "ended_before:7000"],
};
const WAITING: Rows<hf.WaitingOptions> = { timeout: { testedIn: "client.test.ts" }, signal };
place<hf.RunFilter>("client.runs", (o) => holdfast.runs(o), FILTER);
place<hf.RunFilter>("the filter of a batch", (o) => holdfast.batch("b", o).preview("cancel"), FILTER);
place<hf.WaitingOptions>("client.batch", (o) => holdfast.batch("b", {}, o).preview("cancel"), WAITING);
const by: Row<string> = ["x", "by:x"];
place<hf.AnswerOptions>("client.approve", (o) => holdfast.approve("token", o), { by });
place<hf.RejectOptions>("client.reject", (o) => holdfast.reject("token", "", o), { by, code: ["x", "code:x"] });
place<hf.ResolveOptions>("client.resolve", (o) => holdfast.resolve("token", 1, o), {
  by,
  signal: [hf.signal("x", picky), "the schema was used"],
});

// The calls of a run that does not exist end at once.
const none = holdfast.run("none");
const id: Row<string> = ["x", "id:x"];
place<hf.ResultOptions>("run.result", (o) => none.result({ timeout: "1m", ...o }), {
  timeout,
  signal,
  unlessHeld: [true, "result_unless_held"],
});
place<hf.RequestOptions>("run.request", (o) => none.request(add, undefined, o), { id, timeout, signal });
place<hf.SendOptions>("run.sendRequest", (o) => none.sendRequest(add, undefined, o), { id });
place<hf.ReplyOptions>("sentRequest.result", (o) => none.sentRequest("r").result(o), { timeout, signal });
place<hf.WaitingOptions>("run.watch", (o) => none.watch(hf.view("stage"), o).next(), WAITING);
place<hf.ReadOptions>("run.read", (o) => none.read(text, o).next(), {
  ...WAITING,
  after: ["x", "after:x"],
  follow: [false, "wait:false"],
});
place<Parameters<hf.Run["streamToken"]>[1]>("run.streamToken", (o) => none.streamToken(text, o), {
  validFor: [7000, "valid_for_ms:7000"],
});
place<hf.ResumeOptions>("run.resume", (o) => none.resume("", o), {
  sameAs: [7, "leftover:7"],
  asNew: [true, "choice:{new:"],
});
const DECISION: Rows<hf.DecisionOptions> = { by, reason: ["x", "reason:x"] };
place<hf.DecisionOptions>("run.completeStep", (o) => none.completeStep(pay, 1, o), DECISION);
place<hf.DecisionOptions>("run.failStep", (o) => none.failStep(pay, "NO", "", o), DECISION);
for (const method of ["describe", "journal", "failedAttempts"] as const) {
  place<hf.GenerationOptions>(`run.${method}`, (o) => none[method](o), { generation: [7, "generation:7"] });
}
for (const method of ["restart", "previewRestart"] as const) {
  const rows: Rows<hf.RestartOptions> = { step: ["x", "step:x"], fromFailure: [true, "from_failure:true"] };
  place<hf.RestartOptions>(`run.${method}`, (o) => none[method](o), rows);
  place<hf.RestartOptions>(`batch.${method}`, (o) => holdfast.batch("b", { text: "none" })[method](o), rows);
}

// The host refuses these addresses, so the client calls no node.
place<hf.ClientOptions>("a client", (o) => new hf.Client({ endpoints: "a:port", ...o }).runs(), {
  endpoints: ["x:port", "endpoints:[x:port]"],
  apiKey: ["x", "api_key:x"],
  caCertificate: ["x", "ca_certificate:x"],
  clientCertificate: ["x", "client_certificate:x"],
  codec: { testedIn: "client-node.test.ts" },
  timeout: { testedIn: "client-node.test.ts" },
});
place<TestClusterOptions>("testCluster", async (o) => await (await testCluster(o)).close(), {
  hasCodec: { testedIn: "steps.test.ts" },
});
place<Parameters<typeof holdfast.onTrouble>[1]>("onTrouble", (o) => holdfast.onTrouble("unknown", o), {
  workflow: [idle, "watched:idle"],
});
const inReplays = { testedIn: "testing.test.ts" };
place<ReplayOptions>("replay", (o) => replay("", o), { workflows: inReplays, steps: inReplays, codec: inReplays });
