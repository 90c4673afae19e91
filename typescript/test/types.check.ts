// What the type checker accepts and refuses. types.test.ts checks this file, and nothing executes it.
//
// Text in quotes after @ts-expect-error has to appear in the error.

import {
  type Attempt,
  type Client,
  type Cx,
  entity,
  Fail,
  Found,
  type Handler,
  json,
  probe,
  request,
  type Schema,
  type Step,
  signal,
  step,
  stream,
  type Undo,
  undo,
  view,
  type Workflow,
  workflow,
} from "holdfast";
import * as v from "valibot";
import { z } from "zod";
import { z as z3 } from "zod/v3";

type Equal<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
declare function typeOf<Actual>(value: Actual): {
  is<Expected>(...mismatch: Equal<Actual, Expected> extends true ? [] : [actual: Actual]): void;
};
declare function some<T>(): T;

interface Order {
  id: string;
  cents: number;
  note?: string;
  items: readonly { name: string; tags: [string, number?] }[];
}
interface Tree {
  left?: Tree;
  right: Tree | null;
  children: Tree[];
  byName: Record<string, Tree>;
}
interface DatedTree {
  children: DatedTree[];
  seen: Date;
}
type JsonValue = string | number | boolean | null | JsonValue[] | { [key: string]: JsonValue };
interface Document {
  body: JsonValue;
  more: Record<string, unknown>;
  // biome-ignore lint/suspicious/noExplicitAny: The values of libraries have this type.
  anything: any;
  id: string & { readonly brand: "id" };
  kind: { type: "a"; order: Order } | { type: "b" };
}
class Money {
  cents = 0;
  format(): string {
    return `${this.cents}`;
  }
}
class Secret {
  protected value = "";
}

// Types follow from the code.
const charge = step("charge", (order: Order) => ({ receipt: order.id }));
typeOf(charge).is<Step<Order, { receipt: string }>>();
typeOf(step("none", () => {})).is<Step<void, void>>();
typeOf(step("async", async (n: number, attempt) => n + attempt.number)).is<Step<number, number>>();
typeOf(step("options", { retry: "never" }, async (n: number, _attempt) => `${n}`)).is<Step<number, string>>();
typeOf(step<Order, number>("remote")).is<Step<Order, number>>();
typeOf(step<Order, number>("remote", { queue: "other" })).is<Step<Order, number>>();
typeOf(step<number, number>("explicit", (n) => n)).is<Step<number, number>>();
typeOf(workflow("flow", async (cx, order: Order) => (await cx.step(charge, order)).receipt)).is<
  Workflow<Order, string>
>();
typeOf(workflow("versioned", { version: 2 }, async (cx) => cx.runId)).is<Workflow<void, string>>();

// Types follow from schemas.
const Booking = z.object({ at: z.date(), seats: z.bigint() });
const book = step("book", { input: Booking, output: v.date() }, (booking) => booking.at);
typeOf(book).is<Step<{ at: Date; seats: bigint }, Date>>();
typeOf(step("remote", { input: z.date(), output: z.bigint(), queue: "other" })).is<Step<Date, bigint>>();
typeOf(step<Date, Date>("explicit", { input: z.date(), output: z.date() }, (at) => at)).is<Step<Date, Date>>();
typeOf(workflow("dated", { input: z.date() }, async (_cx, at) => at.getTime())).is<Workflow<Date, number>>();
// @ts-expect-error "'string' is not assignable to type"
step("wrong-output", { output: z.number() }, () => "one");
// @ts-expect-error "'retries' does not exist"
step("wrong-option", { retries: 3 }, () => 1);

// Without a schema, undefined arrives as null.
const find = (id: string) => ["a"].find((one) => one === id);
typeOf(step("find", find)).is<Step<string, string | null>>();
typeOf(step("find", { timeout: "1s" }, find)).is<Step<string, string | null>>();
typeOf(step("find", { output: z.string().optional() }, find)).is<Step<string, string | undefined>>();
typeOf(workflow("find", async (_cx, id: string) => find(id))).is<Workflow<string, string | null>>();

// Plain JSON needs no schema.
step("tree", (tree: Tree) => tree);
step("document", async (document: Document) => [document] as const);
step("value", (value: JsonValue) => value);
step("unknown", (value: unknown) => value);
step("any", (text: string) => JSON.parse(text));
step("never", () => {
  throw new Error("always");
});
step("trusted", { input: json<{ image: string | URL }>() }, ({ image }) => String(image));
export function echo<T>(schema: Schema<T>) {
  return step("echo", { input: schema, output: schema }, (value) => value);
}

// Everything else needs one.
// @ts-expect-error "output is a Date"
step("date", () => new Date());
// @ts-expect-error "output.rows[].createdAt is a Date"
step("deep", async (_: string, _attempt) => ({ rows: [{ id: 1, createdAt: new Date() }] }));
// @ts-expect-error "input.at is a Date"
step("input", (input: { at?: Date | null }) => Boolean(input));
// @ts-expect-error "output is a Map"
step("map", { retry: "never" }, () => new Map<string, number>());
// @ts-expect-error "input is a Set"
step("set", { output: z.number() }, (set: ReadonlySet<string>) => set.size);
// @ts-expect-error "output.id is a bigint"
step("fence", (_: string, attempt: Attempt) => ({ id: attempt.fence }));
// @ts-expect-error "output.format is a function"
step("class", () => new Money());
// @ts-expect-error "output is an instance of a class"
step("private", () => new Secret());
// @ts-expect-error "output.error is an Error"
step("error", () => ({ error: new Error("no") }));
// @ts-expect-error "output is binary data"
step("bytes", () => Buffer.alloc(1));
// @ts-expect-error "output.later is a promise"
step("promise", () => ({ later: Promise.resolve(1) }));
// @ts-expect-error "seen is a Date"
step("recursive", () => some<DatedTree>());
// @ts-expect-error "output is a Date"
step<string, Date>("remote");
// @ts-expect-error "output is a Date"
workflow("now", async (cx) => cx.now());
// @ts-expect-error "input is a bigint"
workflow("big", { version: 2 }, async (_cx, id: bigint) => String(id));
// @ts-expect-error "value.at is a Date"
signal<{ at: Date }>("signal");
// @ts-expect-error "value is a Map"
view<Map<string, string>>("view");
// @ts-expect-error "piece is a bigint"
stream<bigint>("stream");
// @ts-expect-error "reply is a Date"
request<string, Date>("request");
// @ts-expect-error "reply is a Date"
request<string, Date>("request", { input: z.string() });
// @ts-expect-error "input.output is a Date"
step("plain-undo", ({ key }: Undo<string, Date>) => key);

const refund = undo("refund", charge, ({ input, output }) => {
  typeOf(input).is<Order>();
  typeOf(output).is<{ receipt: string } | null>();
});
const cancel = undo("cancel", book, ({ input }) => input.at.getTime());
const lookUp = probe("look-up", book, ({ input }) => (input.seats > 0n ? Found.done(input.at) : Found.absent));
// @ts-expect-error "not assignable"
probe("wrong-probe", book, () => Found.done("today"));
const approval = signal<boolean>("approval");
const progress = view("progress", z.object({ done: z.number() }));

export async function calls(cx: Cx, order: Order): Promise<void> {
  typeOf(await cx.step(charge, order, { undo: refund })).is<{ receipt: string }>();
  typeOf(await cx.step(book, { at: cx.now(), seats: 1n }, { undo: cancel, reconcile: lookUp })).is<Date>();
  typeOf(await cx.map(charge, [order])).is<{ receipt: string }[]>();
  typeOf(await cx.wait(approval)).is<boolean>();
  typeOf(await cx.run("run", (attempt) => attempt.number)).is<number>();
  typeOf(await cx.run("run", () => find("a"))).is<string | null>();
  typeOf(await cx.run("run", () => new Date(), { output: z.date() })).is<Date>();
  await cx.run("run", () => ({ receipt: "" }), { input: order, undo: refund });
  await cx.addUndo(cancel, { at: cx.now(), seats: 1n });
  await cx.step(step("default", (name: string | undefined = "you") => name));
  await cx.fold({ order, count: 1 });
  await cx.fold(cx.now(), z.date());
  typeOf(cx.folded<Order>()).is<Order | undefined>();
  typeOf(cx.folded(z.date())).is<Date | undefined>();
  typeOf(await cx.run("run", () => 1, some<{ timeout: number } | undefined>())).is<number>();
  // @ts-expect-error "not assignable to parameter of type"
  await cx.step(charge, "order-1");
  // @ts-expect-error "Expected 2-3 arguments"
  await cx.step(charge);
  // @ts-expect-error "not assignable"
  await cx.step(charge, order, { undo: cancel });
  // @ts-expect-error "not assignable"
  await cx.step(charge, order, { reconcile: lookUp });
  // @ts-expect-error "not assignable"
  await cx.addUndo(refund, 7);
  // @ts-expect-error "not assignable"
  await cx.map(charge, [1]);
  // @ts-expect-error "not assignable"
  await cx.child(workflow<number>("child"), "one");
  // @ts-expect-error "not assignable"
  await cx.signal("run", approval, "yes");
  // @ts-expect-error "not assignable"
  await cx.wait(progress);
  // @ts-expect-error "not assignable"
  cx.publish(progress, { done: "all" });
  // @ts-expect-error "output is a Date"
  await cx.run("run", () => new Date());
  // @ts-expect-error "output is a Date"
  await cx.run("run", () => new Date(), { timeout: "1s" });
  // @ts-expect-error "state.since is a Date"
  await cx.fold({ since: cx.now() });
  // @ts-expect-error "state is a Date"
  cx.folded<Date>();
}

const add = request<number, number>("add");
const take = request<number, number>("take");
const rename = request<string>("rename");
const reset = request<"all">("reset");
const close = request<void, string>("close");

export async function requests(cx: Cx): Promise<void> {
  const one = await cx.receive(add);
  typeOf(one.input).is<number>();
  // @ts-expect-error "not assignable"
  one.reply("seven");

  const different = await cx.receive([add, close]);
  if (different.is(close)) different.reply("closed");
  else different.reply(different.input + 1);

  const equal = await cx.receive([add, take]);
  if (equal.is(add)) equal.reply(equal.input + 1);
  else equal.reply(equal.input - 1);

  const mixed = await cx.receive([add, close, take]);
  if (mixed.is(add)) typeOf(mixed.input).is<number>();
  else if (mixed.is(close)) mixed.reply("closed");
  else typeOf(mixed.input).is<number>();

  const subtype = await cx.receive([rename, reset]);
  if (subtype.is(rename)) typeOf(subtype.input).is<string>();
  else typeOf(subtype.input).is<"all">();

  const computed = await cx.receive([add, rename].filter(Boolean));
  if (computed.is(rename)) typeOf(computed.input).is<string>();
}

const account = entity("account", {
  state: () => ({ cents: 0 }),
  handlers: {
    async pay(cx, state, order: Order) {
      typeOf(state).is<{ cents: number }>();
      typeOf(cx.requestId).is<string>();
      cx.send(cx.runId, account.handlers.close, undefined, { delay: "1d" });
      // @ts-expect-error "'string' is not assignable to parameter of type 'number'"
      cx.send(cx.runId, account.handlers.deposit, order.id);
      await cx.request("bob", account.handlers.deposit, order.cents);
      return state.cents;
    },
    async forward(cx, _state, cents: number): Promise<number> {
      return await cx.request("bob", account.handlers.deposit, cents, { undo: account.handlers.forward });
    },
    deposit: (_cx, state, cents: number) => state.cents + cents,
    async close(cx) {
      cx.send(cx.runId, account.handlers.close);
    },
  },
});
typeOf(account.handlers.pay).is<Handler<Order, number>>();
typeOf(account.handlers.close).is<Handler<void, void>>();

const diary = entity("diary", {
  schema: z.object({
    days: z.array(z.date()),
    mood: z.enum(["good", "bad"]),
    last: z.date().nullable(),
    note: z.string().optional(),
  }),
  state: () => ({ days: [], mood: "good", last: null }),
  inputs: { add: z.date() },
  replies: { last: z.date().nullable() },
  handlers: {
    async add(cx, state, day) {
      typeOf(day).is<Date>();
      cx.send(cx.runId, diary.handlers.add, day);
      state.mood = "bad";
      state.note = "rain";
      return state.days.push(day);
    },
    last: (_cx, state) => state.last,
    has: (_cx, state, count: number) => state.days.length >= count,
  },
});
typeOf(diary.handlers.add).is<Handler<Date, number>>();
typeOf(diary.handlers.last).is<Handler<void, Date | null>>();
typeOf(diary.handlers.has).is<Handler<number, boolean>>();

export async function callEntities(client: Client, cx: Cx): Promise<void> {
  const { pay, deposit } = account.handlers;
  typeOf(await client.entity(account, 7n).request(deposit, 1, { id: 7 })).is<number>();
  typeOf(await client.entity(account, "ada").state()).is<{ cents: number }>();
  typeOf(await client.entity(entity("other", { state: () => ({ on: false }) }), "a").state()).is<{ on: boolean }>();
  typeOf(cx.folded({ initial: { cents: 0 } })).is<{ cents: number }>();
  // @ts-expect-error "'number' is not assignable to parameter of type 'Order'"
  await client.entity(account, "ada").request(pay, 1);
  // @ts-expect-error "Expected 3-4 arguments"
  await cx.request("ada", deposit);
  // @ts-expect-error "undoHasToAccept"
  await cx.request("ada", deposit, 1, { undo: pay });
  // @ts-expect-error "'steal' does not exist"
  cx.send("ada", account.handlers.steal);
}

const empty = () => ({});
// @ts-expect-error ".since is a Date"
entity("wrong", { state: () => ({ since: new Date() }), handlers: { get: () => 1 } });
// @ts-expect-error "inputs.set is a Date"
entity("wrong", { state: empty, handlers: { set: (_cx, _state, _day: Date) => 1 } });
// @ts-expect-error "replies.get is a Date"
entity("wrong", { state: empty, handlers: { get: async (cx) => cx.now() } });
// @ts-expect-error "'string' is not assignable to type 'number'"
entity("wrong", { state: empty, inputs: { set: z.string() }, handlers: { set: (_cx, _state, to: number) => to } });
// @ts-expect-error "'string' is not assignable to type 'number"
entity("wrong", { state: empty, replies: { get: z.number() }, handlers: { get: (cx) => cx.runId } });
// @ts-expect-error "'cents' is missing"
entity("wrong", { state: empty, schema: z.object({ cents: z.number() }), handlers: { get: () => 1 } });

export async function callersMayLeaveOutDefaults(cx: Cx, client: Client): Promise<void> {
  const input = z.object({
    id: z.string().brand("id"),
    due: z.coerce.date().optional(),
    lines: z.array(z.object({ count: z.number().default(1) })).default([]),
  });
  const id = some<z.infer<typeof input>["id"]>();
  const pack = step("pack", { input }, ({ lines }) => lines.length);
  const unpack = undo("unpack", pack, ({ input }) => input.lines.length);
  const packing = workflow("packing", { input }, async (_, { lines }) => lines.length);
  const shelf = entity("shelf", {
    state: () => ({}),
    inputs: { put: input },
    handlers: { put: (_cx, _state, { lines }) => lines.length },
  });
  typeOf(await cx.step(pack, { id }, { undo: unpack })).is<number>();
  await cx.map(pack, [{ id, lines: [{}] }]);
  await cx.child(packing, { id });
  await cx.request("shelf", shelf.handlers.put, { id });
  await cx.step(step("greet", { input: v.optional(v.string(), "you") }, (name) => name.length));
  await client.createSchedule(packing, "daily", { id }, { every: "1d" });
  const run = await client.start(packing, "run", { id });
  await run.signal(signal("more", input), { id });
  await run.request(request("more", { input }), { id });
  typeOf(await cx.wait(signal("more", input))).is<z.infer<typeof input>>();
  pack satisfies Step<z.infer<typeof input>, number>;
  some<Step<z.infer<typeof input>, number>>() satisfies typeof pack;
  // @ts-expect-error "not assignable"
  await cx.step(pack, {});
  // @ts-expect-error "not assignable"
  await cx.step(pack, { id: "without its brand" });
  // @ts-expect-error "not assignable"
  await client.start(packing, "run", { id, due: true });
}

export async function objectsOfZod3FitEverywhere(cx: Cx): Promise<void> {
  const Count = z3.object({ n: z3.number().default(1) });
  const both = { input: Count, output: Count };
  const counter = entity("counter", { state: () => ({}), inputs: { add: Count }, handlers: { add: () => {} } });
  typeOf(
    await cx.step(
      step("same", both, (count) => count),
      {},
    ),
  ).is<{ n: number }>();
  await cx.child(workflow("same", { input: Count, output: Count }), {});
  await cx.run("one", () => ({ n: 1 }), { output: Count });
  await cx.signal("run", signal("count", Count), {});
  await cx.request("run", request("count", { input: Count, reply: Count }), {});
  await cx.request("run", counter.handlers.add, {});
}

export async function anItemHasTheTypeOfTheElementsOfItsList(client: Client): Promise<void> {
  const options = { serialKey: "k", maxItems: 10, maxWait: "5s" } as const;
  const count = workflow("count", async (_cx, names: readonly string[]) => names.length);
  const dated = workflow("dated", { input: z.array(z.object({ due: z.date(), tries: z.number().default(1) })) });
  typeOf(await (await client.collect(count, "k~1", "ada", options)).result()).is<number>();
  await client.collect(dated, "k~1", { due: new Date() }, options);
  // @ts-expect-error "not assignable"
  await client.collect(dated, "k~1", { due: true }, options);
  // @ts-expect-error "not assignable"
  await client.collect(count, "k~1", ["ada"], options);
  // @ts-expect-error "not assignable"
  await client.collect(workflow<string>("single"), "k~1", "ada", options);
  // @ts-expect-error "serialKey"
  await client.collect(count, "k~1", "ada", { maxItems: 10, maxWait: "5s" });
  // @ts-expect-error "maxWait"
  await client.start(count, "k~1", [], { serialKey: "k", overlap: { debounce: "2s" } });
}

export function aSubclassOfFailMayNarrowItsDetails(): void {
  class Declined extends Fail {
    declare readonly details: { cents: number };
  }
  typeOf(new Fail("NO").details).is<unknown>();
  typeOf(new Declined("NO").details.cents).is<number>();
}
